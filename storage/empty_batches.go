package storage

import (
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Compaction leaves batches without records. Recovery and replicas need them, but some consumers can't read past them.

const (
	// maxRecordRuns limits the parts of a result of WithoutEmptyBatches, each of which needs a chunk.
	maxRecordRuns = 256
	// maxInspectedBytes limits the batch whose records WithoutEmptyBatches reads, both stored and decompressed.
	maxInspectedBytes = 16 << 20
)

// mayHaveEmptyBatches reports whether compaction may have written the segment's batches, here or in another log.
func (s *segment) mayHaveEmptyBatches() bool {
	l := s.log
	if s.mayHaveGaps() || s.base < l.KnownCompactedBelow() {
		return true
	}
	// A log that was imported from Kafka has no record of its compactions.
	return l.cfg.Load().Compact && s.base < l.compactionReach.Load()
}

// recordRun is a range of bytes in a read result, whose batches all have records.
type recordRun struct{ pos, end int64 }

// WithoutEmptyBatches returns the batches of r that have a record or a marker at or after offset, and the range of
// their offsets. They may end early, and share r's Release. If there are none, the range is that of r's last batch.
//
// Unless r.MayHaveEmptyBatches is set or the first batch is empty, it reads one header. Corrupt or unreadable bytes are
// never omitted, so that the reader notices them.
func (r Records) WithoutEmptyBatches(offset int64) (Records, OffsetRange) {
	chunks := vfs.ChunkList(r.Chunks)
	if !r.MayHaveEmptyBatches && startsWithWholeBatch(chunks) {
		return r, OffsetRange{Start: offset, End: r.Next}
	}

	runs, offsets := r.findRecordRuns(offset)
	if len(runs) == 1 && runs[0] == (recordRun{end: r.Bytes}) {
		return r, offsets
	}

	kept := Records{Next: offsets.End, Release: r.Release, MayHaveEmptyBatches: r.MayHaveEmptyBatches}
	for _, run := range runs {
		kept.Chunks = chunks.AppendRange(kept.Chunks, run.pos, run.end)
		kept.Bytes += run.end - run.pos
	}
	return kept, offsets
}

// HasOnlyEmptyBatches reports whether r has batches, of which WithoutEmptyBatches would leave none. It reads nothing
// unless r.MayHaveEmptyBatches is set.
func (r Records) HasOnlyEmptyBatches(offset int64) bool {
	if !r.MayHaveEmptyBatches {
		return false
	}
	w := newWalker(vfs.ChunkList(r.Chunks), 0, r.Bytes)
	defer w.close()
	for w.next() {
		if !w.hasNoRecordFrom(offset) {
			return false
		}
	}
	return w.err == nil
}

// findRecordRuns returns the bytes and the offsets for WithoutEmptyBatches.
func (r Records) findRecordRuns(offset int64) (runs []recordRun, offsets OffsetRange) {
	w := newWalker(vfs.ChunkList(r.Chunks), 0, r.Bytes)
	defer w.close()
	for w.next() {
		if len(runs) == 0 {
			offsets = OffsetRange{Start: w.header.BaseOffset, End: w.header.NextOffset()}
		}
		if w.hasNoRecordFrom(offset) {
			continue
		}

		switch n := len(runs); {
		case n > 0 && runs[n-1].end == w.pos:
			runs[n-1].end += w.size
		case n == maxRecordRuns:
			return runs, offsets
		default:
			runs = append(runs, recordRun{pos: w.pos, end: w.pos + w.size})
		}
		offsets.End = w.header.NextOffset()
	}

	if w.err != nil {
		return []recordRun{{end: r.Bytes}}, OffsetRange{Start: offset, End: r.Next}
	}
	return runs, offsets
}

// startsWithWholeBatch reports whether the first batch has a record for each of its offsets.
func startsWithWholeBatch(chunks vfs.ChunkList) bool {
	var b [batch.HeaderSize]byte
	if _, err := chunks.ReadAt(b[:], 0); err != nil {
		return false
	}
	h, err := batch.ParseHeader(b[:])
	return err == nil && !isCompacted(h)
}

// isCompacted reports whether compaction has removed records from a batch.
func isCompacted(h batch.Header) bool { return h.NumRecords <= h.LastOffsetDelta }

// hasNoRecordFrom reports whether the current batch is intact, and has no record at or after offset.
func (w *walker) hasNoRecordFrom(offset int64) bool {
	h := w.header
	if h.NumRecords == 0 && w.size == batch.HeaderSize {
		b, err := w.bytes(batch.HeaderSize)
		return err == nil && batch.ValidCRC(b)
	}
	if h.BaseOffset >= offset || !isCompacted(h) || w.size > maxInspectedBytes {
		return false
	}

	// The reader is within the batch, and may be past the last record that compaction has left in it.
	b, err := w.batch()
	if err != nil || !batch.ValidCRC(b) {
		return false
	}
	err = batch.ScanRecords(b, maxInspectedBytes, func(_ int, r batch.Record, _ batch.Headers) error {
		if h.BaseOffset+int64(r.OffsetDelta) >= offset {
			return errFound
		}
		return nil
	})
	return err == nil
}
