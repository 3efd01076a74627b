package storage

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/batch"
)

// MaxBatchesPerAppend is the maximum number of batches per AppendBatches call. Most clients have at most that many
// requests in flight.
const MaxBatchesPerAppend = 5

// validatedBatch is a batch that has passed the checks that don't depend on producer state.
type validatedBatch struct {
	batch.Header
	bytes  []byte
	marker *marker // nil unless the batch is a transaction marker
}

// validateBatch validates the batch in r and stores the result in out.
func (l *Log) validateBatch(r *LeaderAppend, cfg *LogConfig, out *validatedBatch) error {
	valid, err := batch.Validate(r.Batch, batch.Rules{
		Partition:                l.name,
		CompactedTopic:           cfg.Compact,
		TimestampType:            cfg.TimestampType,
		TimestampBeforeMaxMillis: cfg.TimestampBeforeMillis,
		TimestampAfterMaxMillis:  cfg.TimestampAfterMillis,
		TargetCodec:              cfg.TargetCodec,
		GzipLevel:                cfg.GzipLevel,
		LZ4Level:                 cfg.LZ4Level,
		ZstdLevel:                cfg.ZstdLevel,
		MaxMessageBytes:          cfg.MaxMessageBytes,
		MaxDecompressedBytes:     cfg.MaxDecompressedBytes,
		AllowControl:             r.Origin == OriginCoordinator,
		NowMillis:                r.NowMillis,
	})
	if err != nil {
		return l.appendError(err)
	}
	if len(valid.Batch) > cfg.SegmentBytes { // PROD-06
		return &AppendError{
			Err: ErrRecordListTooLarge,
			Message: fmt.Sprintf(
				"Message batch size is %d bytes in append to partition %s, which exceeds the maximum configured segment size of %d.",
				len(valid.Batch), l.name, cfg.SegmentBytes),
			LogStartOffset: -1,
		}
	}

	out.Header = valid.Header
	out.bytes = valid.Batch
	if out.IsControl() && out.HasProducerID() {
		if parsed, ok := parseMarker(out.bytes); ok {
			out.marker = &parsed
		}
	}
	return nil
}

// continues reports whether b directly follows the previous batch. That is the case if neither has a producer ID, or if
// both have the same producer ID, epoch and transactional flag, and consecutive sequence numbers. If the previous batch
// has passed the checks against the producer state, b then doesn't need them.
func (b *validatedBatch) continues(previous *validatedBatch) bool {
	if b.IsControl() || previous.IsControl() {
		return false
	}
	sameProducer := b.ProducerID == previous.ProducerID && b.ProducerEpoch == previous.ProducerEpoch
	if !sameProducer || b.IsTransactional() != previous.IsTransactional() {
		return false
	}
	return !b.HasProducerID() || isNextSequence(previous.LastSequence(), b.BaseSequence)
}

// appendRun appends a run of batches with one write. The run starts with batches[0], and extends as long as each batch
// directly follows the previous one (see continues) and fits into the segment. appendRun stores one result per batch in
// the done slice, and returns the number of results. The caller holds mu.
func (l *Log) appendRun(r *LeaderAppend, cfg *LogConfig, batches []validatedBatch, done []Appended) int {
	held.Check(&l.mu)
	info, err := l.prepareLeaderAppend(r, cfg, &batches[0])
	if err != nil || info.Duplicate {
		done[0] = Appended{Info: info, Err: err}
		return 1
	}
	v := l.segments.current() // after any roll
	run := batches[:l.runLength(v, cfg, r.NowMillis, batches, done)]

	// Assign the offsets and the leader epoch in place. The checksum covers neither, so it stays valid (PROD-14).
	var few [MaxBatchesPerAppend][]byte // a fixed-size array avoids a heap allocation
	parts := few[:0]
	nextOffset := v.leo
	size := 0
	for i := range run {
		b := &run[i]
		b.BaseOffset = nextOffset
		b.LeaderEpoch = r.LeaderEpoch
		batch.SetBaseOffset(b.bytes, b.BaseOffset)
		batch.SetLeaderEpoch(b.bytes, b.LeaderEpoch)

		info.FirstOffset, info.LastOffset = b.BaseOffset, b.LastOffset()
		info.Bytes = len(b.bytes)
		done[i].Info = info

		parts = append(parts, b.bytes)
		nextOffset = b.NextOffset()
		size += len(b.bytes)
	}

	if err := l.write(parts); err != nil {
		for i := range run {
			l.recordRejectedBatch(r.Origin, &run[i].Header)
			done[i] = Appended{Err: err}
		}
		return len(run)
	}

	pos := v.size
	for i := range run {
		b := &run[i]
		l.applyBatch(r.NowMillis, &b.Header, b.marker, pos, cfg.IndexIntervalBytes)
		pos += int64(len(b.bytes))
	}
	l.publish(nextOffset, size)
	return len(run)
}

// prepareLeaderAppend checks whether a batch may be appended, and performs all other steps that can fail before the
// write. For a duplicate batch, which isn't written again, it returns the offsets of the original batch.
func (l *Log) prepareLeaderAppend(r *LeaderAppend, cfg *LogConfig, b *validatedBatch) (AppendInfo, error) {
	if err := l.writable(); err != nil {
		return AppendInfo{}, err
	}
	v := l.segments.current()

	if b.HasProducerID() {
		// A retry would fail the sequence check, so look for the original first (IDEM-03).
		if p := l.producers.producers[b.ProducerID]; r.Origin == OriginClient {
			if err := l.checkOriginal(v, p, &b.Header); err != nil {
				return AppendInfo{}, err
			}
			if original, isDuplicate := p.duplicateOf(&b.Header); isDuplicate {
				return l.acceptDuplicate(v, &b.Header, original)
			}
		}
		if err := l.producers.check(r, &b.Header, b.marker, v.leo, l.removals(v, cfg)); err != nil {
			return AppendInfo{}, l.appendError(err)
		}
	}

	lastOffset := v.leo + int64(b.LastOffsetDelta)
	if err := l.prepareAppend(cfg, r.NowMillis, b.MaxTimestamp, v.leo, lastOffset, len(b.bytes)); err != nil {
		l.recordRejectedBatch(r.Origin, &b.Header)
		return AppendInfo{}, err
	}

	info := AppendInfo{LogAppendTimeMillis: -1, LogStartOffset: v.start}
	if cfg.TimestampType == batch.LogAppendTime {
		info.LogAppendTimeMillis = r.NowMillis
	}
	return info, nil
}

// acceptDuplicate returns the result for a batch that the log already has.
func (l *Log) acceptDuplicate(v *view, h *batch.Header, original batchMetadata) (AppendInfo, error) {
	if err := l.confirmDuplicate(v, h, original.lastOffset); err != nil {
		return AppendInfo{}, err
	}
	return AppendInfo{
		FirstOffset:         original.lastOffset - int64(original.delta),
		LastOffset:          original.lastOffset,
		LogAppendTimeMillis: original.timestamp,
		LogStartOffset:      v.start,
		Duplicate:           true,
	}, nil
}

// runLength returns how many of the batches can be appended in one write. v is the current view.
func (l *Log) runLength(v *view, cfg *LogConfig, now int64, batches []validatedBatch, done []Appended) int {
	// The first batch of a segment is appended alone, because its timestamp determines when the segment is rolled.
	if v.size == 0 {
		return 1
	}

	lastOffset := v.leo + int64(batches[0].LastOffsetDelta)
	size := len(batches[0].bytes)
	for i := 1; i < len(batches); i++ {
		b := &batches[i]
		if done[i].Err != nil || !b.continues(&batches[i-1]) {
			return i
		}
		lastOffset += int64(b.LastOffsetDelta) + 1
		size += len(b.bytes)
		if l.rollDue(v, cfg, now, b.MaxTimestamp, lastOffset, size) {
			return i
		}
	}
	return len(batches)
}
