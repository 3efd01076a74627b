package storage

import (
	"fmt"

	"github.com/kbroker/kbroker/storage/batch"
)

// recordFilter decides which records of each batch compaction retains (Kafka's Cleaner.cleanInto and
// MemoryRecords.filterTo). Batches must be passed to it in log order.
type recordFilter struct {
	cfg  *LogConfig
	now  int64
	keys *OffsetMap
	// keepDeletions is CleanRequest.KeepDeletions.
	keepDeletions bool
	// [from, to) is the offset range whose keys are in the offset map. Records beyond that range are retained unless they
	// were aborted.
	from, to int64
	// stableEnd is the last stable offset.
	stableEnd int64
	txns      cleanedTxns
	// lastBatches has the last batch of each active producer, by producer ID. That batch is retained even if all its
	// records are removed.
	lastBatches map[int64]lastBatch

	records  []byte // the current batch's records, decompressed
	retained []byte // the retained records, encoded
	kept     []keptRecord
	hashes   []keyHash
	out      []byte

	recordsRead, recordsKept int64
	// lastMarkerDropped is the offset of the last marker that was removed, or 0 if there is none.
	lastMarkerDropped int64
	// deletionsRemovedBelow is the end of the last batch from which a marker or a tombstone was removed.
	deletionsRemovedBelow int64
	// nextExpiryMillis is the earliest time at which another compaction could remove a retained tombstone or marker, or
	// give a marker its delete horizon.
	nextExpiryMillis int64
}

// lastBatch identifies the last batch of an active producer by its last offset. The offset is -1 if the log has only
// markers for the producer's current epoch; all control batches of that epoch are then retained.
type lastBatch struct {
	offset int64
	epoch  int16
	// retriedFrom is the base sequence of the producer's oldest uncommitted batch, or batch.NoSequence. The batch in front
	// of it is retained too, because a truncation would make that one the last.
	retriedFrom int32
	// supersededEnd is the offset after the last batch of the previous epoch, if a truncation can still return the
	// producer to that epoch. That batch is then retained too. Otherwise it is 0.
	supersededEnd int64
}

type keptRecord struct {
	batch.KeyedRecord
	delta int32 // the record's offset delta, as corrected by offsetDeltaOf
}

// apply filters a batch. It returns b itself if nothing changes, nil if nothing is left, or else a new batch that is
// valid until the next call. If last is set, b is the last batch of the new segment, and is retained even if all its
// records are removed. The error is ErrCorruptMessage if the batch is corrupt.
func (f *recordFilter) apply(b []byte, h *batch.Header, last bool) ([]byte, error) {
	if !(h.BaseOffset >= f.from && h.LastOffset() < f.to) && !batch.ValidCRC(b) {
		// Only batches outside [from, to) are verified here. The others were verified when the offset map was built.
		return nil, fmt.Errorf("%w: wrong checksum", ErrCorruptMessage)
	}
	f.recordsRead += int64(h.NumRecords)
	if !last && h.HasProducerID() {
		last = f.isLast(h)
	}

	discardable, drop := false, false
	if h.IsControl() {
		discardable = f.txns.onControlBatch(h, b)
		horizon, hasHorizon := h.DeleteHorizonMillis()
		expired := hasHorizon && f.mayRemoveDeletions(h, horizon)
		drop = discardable && (expired || h.NumRecords == 0)
		if drop && h.NumRecords > 0 {
			f.lastMarkerDropped, f.deletionsRemovedBelow = h.LastOffset(), h.NextOffset()
		}
	} else {
		drop = f.txns.onDataBatch(h)
	}
	if drop || h.NumRecords == 0 {
		return f.emptyBatch(b, h, last)
	}
	if !h.IsControl() && h.BaseOffset >= f.to {
		f.recordsKept += int64(h.NumRecords)
		return b, nil
	}
	_, hasHorizon := h.DeleteHorizonMillis()
	if h.IsControl() && (!discardable || hasHorizon) {
		f.recordsKept += int64(h.NumRecords)
		return b, nil
	}
	return f.rewrite(b, h, last, discardable && !hasHorizon)
}

// mayRemoveDeletions reports whether the tombstones or the marker of a batch with that delete horizon have expired.
func (f *recordFilter) mayRemoveDeletions(h *batch.Header, horizon int64) bool {
	if f.endsLog(h) {
		return false
	}
	expired := horizon <= f.now && !f.keepDeletions
	if !expired {
		f.expiresAt(horizon)
	}
	return expired
}

func (f *recordFilter) expiresAt(millis int64) { f.nextExpiryMillis = min(f.nextExpiryMillis, millis) }

// endsLog reports whether consumers may find no batch after h. Such a batch keeps its last record, because some clients
// never reach the end of a log that ends without one.
func (f *recordFilter) endsLog(h *batch.Header) bool { return h.NextOffset() == f.stableEnd }

func (f *recordFilter) isLast(h *batch.Header) bool {
	l, ok := f.lastBatches[h.ProducerID]
	if !ok {
		return false
	}
	if h.ProducerEpoch == l.epoch && h.BaseSequence >= 0 && isNextSequence(h.LastSequence(), l.retriedFrom) {
		return true
	}
	if h.NextOffset() == l.supersededEnd {
		return true
	}
	if l.offset >= 0 {
		return h.LastOffset() == l.offset
	}
	return h.IsControl() && h.ProducerEpoch == l.epoch
}

// emptyBatch returns the batch without its records, or nil if keep is false.
func (f *recordFilter) emptyBatch(b []byte, h *batch.Header, keep bool) ([]byte, error) {
	switch {
	case !keep:
		if h.IsTransactional() && !h.IsControl() {
			f.expiresAt(f.now) // its marker may have become discardable
		}
		return nil, nil
	case h.NumRecords == 0:
		return b, nil
	}
	out, err := batch.AppendRewritten(f.out[:0], *h,
		batch.Rewritten{BaseTimestamp: batch.NoTimestamp, MaxTimestamp: h.MaxTimestamp})
	f.out = out
	return out, err
}

// rewrite returns a batch with only the retained records. It adds a delete horizon if setHorizon is true, or if a
// tombstone is retained and the batch has no delete horizon yet.
func (f *recordFilter) rewrite(b []byte, h *batch.Header, last, setHorizon bool) ([]byte, error) {
	records := b[batch.HeaderSize:]
	if c := h.Codec(); c != batch.None {
		var err error
		if f.records, err = batch.Decompress(f.records[:0], records, c, batch.DefaultMaxDecompressedBytes); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrCorruptMessage, err)
		}
		records = f.records
	}

	horizon, hasHorizon := h.DeleteHorizonMillis()
	whole := h.NumRecords == h.LastOffsetDelta+1
	f.kept = f.kept[:0]
	inPlace, tombstones := true, false
	maxTimestamp := noTimestamp
	pos := 0
	var r keptRecord
	f.hashes = f.hashes[:0]
	for i := range h.NumRecords {
		if err := r.Next(records, pos); err != nil {
			return nil, fmt.Errorf("%w: record %d: %w", ErrCorruptMessage, i, err)
		}
		pos = r.End
		r.delta = offsetDeltaOf(r.OffsetDelta, i, whole, h.LastOffsetDelta)
		f.kept = append(f.kept, r)
		f.hashes = append(f.hashes, f.keys.hash(r.Key))
	}
	if pos != len(records) {
		return nil, fmt.Errorf("%w: %d bytes after the last record", ErrCorruptMessage, len(records)-pos)
	}
	// Do all lookups in one loop, so that the CPU can overlap their cache misses.
	all := f.kept
	f.kept = f.kept[:0]
	for i := range all {
		r := &all[i]
		keep := h.IsControl()
		if !keep {
			offset := h.BaseOffset + int64(r.delta)
			switch {
			case offset >= f.to:
				keep = true
			case r.Key == nil: // drop a record without a key; it predates the compact cleanup policy
				keep = f.endsLog(h) && offset == h.LastOffset()
			case f.keys.latest(f.hashes[i]) > offset:
			case r.Tombstone:
				keep = !hasHorizon || !f.mayRemoveDeletions(h, horizon)
				tombstones = tombstones || keep
				if !keep {
					f.deletionsRemovedBelow = h.NextOffset()
				}
			default:
				keep = true
			}
		}
		if !keep {
			continue
		}
		inPlace = inPlace && r.delta == r.OffsetDelta
		maxTimestamp = max(maxTimestamp, h.BaseTimestamp+r.TimestampDelta)
		f.kept = append(f.kept, *r)
	}

	if tombstones && !hasHorizon {
		setHorizon = true
	}
	f.recordsKept += int64(len(f.kept))
	switch {
	case len(f.kept) == 0:
		return f.emptyBatch(b, h, last)
	case len(f.kept) == int(h.NumRecords) && !setHorizon:
		return b, nil
	}
	w := batch.Rewritten{NumRecords: int32(len(f.kept)), BaseTimestamp: h.BaseTimestamp, MaxTimestamp: maxTimestamp,
		SetHorizon: setHorizon,
		Level:      f.level(h.Codec())}
	if h.TimestampType() == batch.LogAppendTime {
		w.MaxTimestamp = h.MaxTimestamp
	}
	if setHorizon {
		w.BaseTimestamp = f.now + min(f.cfg.DeleteRetentionMillis, maxDeleteHorizon-f.now)
		f.expiresAt(w.BaseTimestamp)
	}
	w.Records = f.encodeRetained(records, inPlace && !setHorizon, h.BaseTimestamp-w.BaseTimestamp)
	out, err := batch.AppendRewritten(f.out[:0], *h, w)
	f.out = out
	return out, err
}

// maxDeleteHorizon caps delete horizons, in milliseconds, so that they can't overflow.
const maxDeleteHorizon = 1 << 61

// offsetDeltaOf returns a record's correct offset delta. The stored delta may be wrong, because leaders store
// uncompressed batches with the deltas that the producer sent. If the batch still has all its records, the correct
// delta is the record's index. Otherwise the stored delta is clamped to the batch's range.
func offsetDeltaOf(stored, index int32, whole bool, lastDelta int32) int32 {
	if whole {
		return index
	}
	return min(max(stored, 0), lastDelta)
}

// encodeRetained encodes the retained records. If inPlace is set, their bytes are copied unchanged, and adjacent
// records are copied together. Otherwise, shift is added to their timestamp deltas.
func (f *recordFilter) encodeRetained(records []byte, inPlace bool, shift int64) []byte {
	f.retained = f.retained[:0]
	for i := 0; i < len(f.kept); {
		r := &f.kept[i]
		if !inPlace {
			f.retained = r.AppendMoved(f.retained, records, r.TimestampDelta+shift, r.delta)
			i++
			continue
		}
		start, end := r.Start, r.End
		for i++; i < len(f.kept) && f.kept[i].Start == end; i++ {
			end = f.kept[i].End
		}
		f.retained = append(f.retained, records[start:end]...)
	}
	return f.retained
}

func (f *recordFilter) level(c batch.Codec) int {
	switch c {
	case batch.Gzip:
		return f.cfg.GzipLevel
	case batch.LZ4:
		return f.cfg.LZ4Level
	case batch.Zstd:
		return f.cfg.ZstdLevel
	case batch.None, batch.Snappy, batch.Producer:
	}
	return batch.DefaultLevel
}

// mapKeys puts the keys of a batch's records into the offset map. It skips the records before the offset given by from.
// It returns the offset of the first record that didn't fit into the map, or -1.
func (f *recordFilter) mapKeys(b []byte, h *batch.Header, from int64) (full int64, err error) {
	records := b[batch.HeaderSize:]
	if c := h.Codec(); c != batch.None && h.NumRecords > 0 {
		if f.records, err = batch.Decompress(f.records[:0], records, c, batch.DefaultMaxDecompressedBytes); err != nil {
			return -1, fmt.Errorf("%w: %w", ErrCorruptMessage, err)
		}
		records = f.records
	}
	whole := h.NumRecords == h.LastOffsetDelta+1
	pos := 0
	var r batch.KeyedRecord
	for i := range h.NumRecords {
		if err := r.Next(records, pos); err != nil {
			return -1, fmt.Errorf("%w: record %d: %w", ErrCorruptMessage, i, err)
		}
		pos = r.End
		offset := h.BaseOffset + int64(offsetDeltaOf(r.OffsetDelta, i, whole, h.LastOffsetDelta))
		if offset < from || r.Key == nil {
			continue
		}
		if !f.keys.put(f.keys.hash(r.Key), offset) {
			return offset, nil
		}
	}
	return -1, nil
}
