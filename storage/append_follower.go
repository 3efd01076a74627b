package storage

import (
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/batch"
)

// AppendAsFollower appends whole batches and keeps their offsets and leader epochs. It is for batches that already have
// offsets, such as those that a follower has fetched from the leader. The first offset must not be below the log end
// offset; gaps are allowed. An incomplete batch at the end of records is ignored, as in Kafka. The slice isn't
// retained.
func (l *Log) AppendAsFollower(now int64, records []byte) (AppendInfo, error) {
	cfg := l.cfg.Load()

	// Check all batches first, so that either all of them are written or none.
	var headers []batch.Header
	size := 0 // of the complete batches
	for size < len(records) {
		b, _, complete, err := batch.Split(records[size:])
		if err != nil {
			return AppendInfo{}, l.appendError(err)
		}
		if !complete {
			break
		}
		h, err := parseIntact(b)
		if err != nil {
			return AppendInfo{}, rejectReplicated(ErrCorruptMessage, "invalid batch in append to %s: %v", l.name, err)
		}
		if n := len(headers); n > 0 && h.BaseOffset <= headers[n-1].LastOffset() {
			return AppendInfo{}, rejectReplicated(errUnexpectedOffset, "Out of order offsets found in append to %s: %d after %d",
				l.name, h.BaseOffset, headers[n-1].LastOffset())
		}
		headers = append(headers, h)
		size += len(b)
	}
	if len(headers) == 0 {
		return AppendInfo{FirstOffset: -1, LastOffset: -1, LogAppendTimeMillis: -1}, nil
	}
	if span := headers[len(headers)-1].LastOffset() - headers[0].BaseOffset; span > MaxRelativeOffset {
		return AppendInfo{}, rejectReplicated(ErrCorruptMessage,
			"the batches in append to %s span %d offsets, more than a segment can hold", l.name, span)
	}

	l.mu.Lock()
	info, err := l.appendReplicated(now, cfg, headers, records[:size])
	flush := err == nil && l.flushDue(cfg)
	l.mu.Unlock()

	if flush {
		err = l.Sync()
	}
	return info, err
}

// parseIntact returns the header of a batch, or an error if the header or the checksum is wrong. It doesn't look at the
// records, which the leader has validated.
func parseIntact(b []byte) (batch.Header, error) {
	h, err := batch.ParseHeader(b)
	if err != nil {
		return h, err
	}
	if err := CheckStoredHeader(&h, int64(len(b)), b[:batch.HeaderSize]); err != nil {
		return h, err
	}
	if !batch.ValidCRC(b) {
		return h, errors.New("wrong checksum")
	}
	return h, nil
}

// rejectReplicated returns the *AppendError for a follower's append.
func rejectReplicated(err error, format string, args ...any) error {
	return &AppendError{Err: err, Message: fmt.Sprintf(format, args...), LogStartOffset: -1}
}

// appendReplicated appends batches that AppendAsFollower has checked. The caller holds mu.
func (l *Log) appendReplicated(now int64, cfg *LogConfig, headers []batch.Header, records []byte) (AppendInfo, error) {
	held.Check(&l.mu)
	if err := l.writable(); err != nil {
		return AppendInfo{}, err
	}
	firstOffset, lastOffset := headers[0].BaseOffset, headers[len(headers)-1].LastOffset()
	if logEnd := l.LogEndOffset(); firstOffset < logEnd {
		return AppendInfo{}, rejectReplicated(errUnexpectedOffset,
			"Unexpected offset in append to %s: first offset %d is less than the next offset %d", l.name, firstOffset, logEnd)
	}

	maxTimestamp := noTimestamp
	for i := range headers {
		maxTimestamp = max(maxTimestamp, headers[i].MaxTimestamp)
	}
	if err := l.prepareAppend(cfg, now, maxTimestamp, firstOffset, lastOffset, len(records)); err != nil {
		return AppendInfo{}, err
	}
	if !consecutive(headers, l.LogEndOffset()) {
		l.copiedReach.Store(unknownReach)
		if err := l.recordGaps(); err != nil {
			return AppendInfo{}, err
		}
	}

	if err := l.write([][]byte{records}); err != nil {
		return AppendInfo{}, err
	}

	// A follower checks no sequence numbers, but keeps the producer state that it needs as a leader (IDEM-14).
	v := l.segments.current()
	pos := int64(0)
	for i := range headers {
		h := &headers[i]
		end := pos + int64(h.Size())
		var m *marker
		if h.IsControl() && h.HasProducerID() {
			if parsed, ok := parseMarker(records[pos:end]); ok {
				m = &parsed
			}
		}
		l.applyBatch(now, h, m, v.size+pos, cfg.IndexIntervalBytes)
		pos = end
	}
	l.publish(lastOffset+1, len(records))

	return AppendInfo{FirstOffset: firstOffset, LastOffset: lastOffset, LogAppendTimeMillis: -1, LogStartOffset: v.start,
		Bytes: len(records)}, nil
}
