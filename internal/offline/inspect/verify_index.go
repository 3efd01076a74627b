package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// openTxns tracks the open transactions of a log.
type openTxns struct {
	first map[int64]int64 // first offset of each open transaction, by producer ID
	full  bool            // more transactions are open than can be tracked (maxOpenTxns)
	ended *abortedTxn     // the transaction that the last batch aborted
	empty bool            // the last batch is an abort marker of a transaction without records
}

type abortedTxn struct{ producer, first, last int64 }

func (t *openTxns) apply(h *batch.Header, m *marker) error {
	t.ended, t.empty = nil, false
	inTransaction := h.IsTransactional() || m != nil
	if !h.HasProducerID() || !inTransaction {
		return nil
	}
	if !h.IsControl() {
		if _, open := t.first[h.ProducerID]; !open {
			if len(t.first) >= maxOpenTxns {
				t.full = true
				return nil
			}
			t.first[h.ProducerID] = h.BaseOffset
		}
		return nil
	}
	if m == nil {
		return nil
	}
	first, open := t.first[h.ProducerID]
	delete(t.first, h.ProducerID)
	if m.abort {
		t.empty = !open
		if open {
			t.ended = &abortedTxn{producer: h.ProducerID, first: first, last: h.LastOffset()}
		}
	}
	return nil
}

// indexes are the index files of a segment. Their entries are read and compared while the segment's batches are
// scanned.
type indexes struct {
	p           *partition
	base, size  int64
	active      bool
	stopped     bool // true after an invalid batch, which ends the comparison
	files       []vfs.File
	offsets     *entryReader
	offset      *storage.OffsetIndexEntry // the next entry of the offset index
	lastOffset  storage.OffsetIndexEntry
	times       *entryReader
	time        *storage.TimeIndexEntry
	lastTime    storage.TimeIndexEntry
	largest     int64 // largest timestamp so far
	aborted     *entryReader
	abortedTxn  *storage.AbortedTxn
	lastAborted int64
	batches     int64
}

func (p *partition) openIndexes(base, size int64, active bool) (*indexes, error) {
	x := &indexes{p: p, base: base, size: size, active: active, lastOffset: storage.OffsetIndexEntry{RelativeOffset: -1},
		lastTime: storage.TimeIndexEntry{TimestampMillis: -1, RelativeOffset: -1}, largest: -1, lastAborted: -1}
	for _, c := range []struct {
		kind  storage.FileKind
		entry int
		to    **entryReader
	}{
		{storage.FileIndex, storage.OffsetIndexEntrySize, &x.offsets},
		{storage.FileTimeIndex, storage.TimeIndexEntrySize, &x.times},
		{storage.FileTxnIndex, storage.TxnIndexEntrySize, &x.aborted},
	} {
		f, n, err := openFile(p.fs, x.path(c.kind))
		if errors.Is(err, fs.ErrNotExist) {
			// The index file is missing. If the severity is only Note, leave it to simulateStartup to report the file.
			if c.kind != storage.FileTxnIndex && size > 0 && x.severity() != Note {
				if err := x.report(c.kind, x.severity(), -1,
					"the index file is missing; the broker rebuilds it from the log"); err != nil {
					return x, err
				}
			}
			continue
		}
		if err != nil {
			if err := x.report(c.kind, Repairable, -1, "the index file can't be read: %v", err); err != nil {
				return x, err
			}
			continue
		}
		x.files = append(x.files, f)
		if rest := n % int64(c.entry); rest != 0 {
			if err := x.report(c.kind, x.severity(), n-rest,
				"the index ends with an incomplete entry of %d bytes; the broker rebuilds the file from the log", rest); err != nil {
				return x, err
			}
			continue
		}
		*c.to = newEntryReader(f, n, c.entry)
	}
	x.nextOffset()
	x.nextTime()
	x.nextAborted()
	return x, nil
}

func (x *indexes) path(kind storage.FileKind) string {
	return path.Join(x.p.dir, storage.SegmentFileName(x.base, kind))
}

// severity returns the severity of a problem with a whole index.
func (x *indexes) severity() Severity { return x.p.auxiliarySeverity(x.base, x.active) }

func (x *indexes) report(kind storage.FileKind, s Severity, pos int64, format string, args ...any) error {
	return x.p.reportFile(storage.SegmentFileName(x.base, kind), s, string(kind), pos, -1, format, args...)
}

// abandon reports the current entry of an index as invalid, and stops comparing that index.
func (x *indexes) abandon(kind storage.FileKind, r **entryReader, format string, args ...any) error {
	pos := (*r).pos - int64((*r).entry)
	if x.p.report.Running && x.active {
		*r = nil
		return nil
	}
	*r = nil
	return x.report(kind, x.p.auxiliarySeverity(x.p.next, x.active), pos,
		"the index entry %s; the broker rebuilds the file from the log when it detects the error, or if you delete the file",
		fmt.Sprintf(format, args...))
}

func (x *indexes) nextOffset() {
	x.offset = nil
	if x.offsets == nil {
		return
	}
	if b := x.offsets.next(); b != nil {
		e := storage.DecodeOffsetIndexEntry(b)
		x.offset = &e
	}
}

func (x *indexes) nextTime() {
	x.time = nil
	if x.times == nil {
		return
	}
	if b := x.times.next(); b != nil {
		e := storage.DecodeTimeIndexEntry(b)
		x.time = &e
	}
}

func (x *indexes) nextAborted() {
	x.abortedTxn = nil
	if x.aborted == nil {
		return
	}
	if b := x.aborted.next(); b != nil {
		t, version := storage.DecodeTxnIndexEntry(b)
		if version != 0 {
			t.LastOffset = -1 // an unknown version: make compareAborted report the entry as invalid
		}
		x.abortedTxn = &t
	}
}

// stop ends the comparison after an invalid batch. The remaining entries may be correct, but can't be verified.
func (x *indexes) stop() {
	x.stopped = true
	x.offsets, x.times, x.aborted = nil, nil, nil
	x.offset, x.time, x.abortedTxn = nil, nil, nil
}

// batch compares the next good batch with the indexes.
func (x *indexes) batch(b *scanned) error {
	if x.stopped {
		return nil
	}
	x.batches++
	if err := x.compareOffsets(b); err != nil {
		return err
	}
	if err := x.compareTimes(b); err != nil {
		return err
	}
	return x.compareAborted(b)
}

func (x *indexes) compareOffsets(b *scanned) error {
	e := x.offset
	if e == nil || int64(e.Position) > b.pos {
		return nil
	}
	rel := b.header.LastOffset() - x.base
	if e.RelativeOffset <= x.lastOffset.RelativeOffset || e.Position <= x.lastOffset.Position ||
		int64(e.Position) != b.pos || int64(e.RelativeOffset) != rel {
		err := x.abandon(storage.FileIndex, &x.offsets,
			"for offset %d points to position %d, where no batch has that last offset",
			x.base+int64(e.RelativeOffset), e.Position)
		x.offset = nil
		return err
	}
	x.lastOffset = *e
	x.nextOffset()
	return nil
}

func (x *indexes) compareTimes(b *scanned) error {
	h := &b.header
	last := h.LastOffset() - x.base
	e := x.time
	problem := ""
	switch {
	case e == nil:
		return nil
	case e.RelativeOffset <= x.lastTime.RelativeOffset || e.TimestampMillis <= x.lastTime.TimestampMillis:
		problem = fmt.Sprintf("with timestamp %d and offset %d is out of order", e.TimestampMillis,
			x.base+int64(e.RelativeOffset))
	case int64(e.RelativeOffset) < h.BaseOffset-x.base:
		problem = fmt.Sprintf("with timestamp %d and offset %d is invalid: no batch has that offset", e.TimestampMillis,
			x.base+int64(e.RelativeOffset))
	case int64(e.RelativeOffset) > last:
		x.largest = max(x.largest, storage.IndexedTime(h))
		return nil
	case x.largest > e.TimestampMillis:
		problem = fmt.Sprintf("with timestamp %d and offset %d is invalid: an earlier batch has the larger timestamp %d",
			e.TimestampMillis, x.base+int64(e.RelativeOffset), x.largest)
	case h.MaxTimestamp != e.TimestampMillis: // Kafka also enters emptied batches
		problem = fmt.Sprintf("with timestamp %d and offset %d is invalid: that batch has the max timestamp %d",
			e.TimestampMillis, x.base+int64(e.RelativeOffset), h.MaxTimestamp)
	}
	x.largest = max(x.largest, storage.IndexedTime(h))
	if problem != "" {
		err := x.abandon(storage.FileTimeIndex, &x.times, "%s", problem)
		x.time = nil
		return err
	}
	x.lastTime = *e
	x.nextTime()
	return nil
}

// compareAborted compares the transaction index with the markers in the log.
func (x *indexes) compareAborted(b *scanned) error {
	h := &b.header
	ended := x.p.txns.ended
	for e := x.abortedTxn; e != nil && e.LastOffset < h.BaseOffset; e = x.abortedTxn {
		// An entry without a marker is normal, because compaction removes markers that are no longer needed.
		if e.LastOffset <= x.lastAborted || e.LastOffset < x.base || e.FirstOffset > e.LastOffset {
			err := x.abandon(storage.FileTxnIndex, &x.aborted, "of producer %d with offsets %d to %d is invalid",
				e.ProducerID, e.FirstOffset, e.LastOffset)
			x.abortedTxn = nil
			return err
		}
		x.lastAborted = e.LastOffset
		x.nextAborted()
	}

	if e := x.abortedTxn; e != nil && e.LastOffset <= h.LastOffset() {
		isAbortMarker := ended != nil || x.p.txns.empty
		matchesMarker := isAbortMarker && e.ProducerID == h.ProducerID && e.LastOffset == h.LastOffset()
		startsTooLate := ended != nil && !x.p.txns.full && e.FirstOffset > ended.first
		if !matchesMarker || startsTooLate {
			err := x.abandon(storage.FileTxnIndex, &x.aborted,
				"of producer %d with offsets %d to %d has no abort marker", e.ProducerID, e.FirstOffset, e.LastOffset)
			x.abortedTxn = nil
			return err
		}
		x.lastAborted = e.LastOffset
		x.nextAborted()
		return nil
	}
	if ended == nil || x.p.txns.full {
		return nil
	}

	// A transaction was aborted, but the index doesn't have it.
	s := x.p.auxiliarySeverity(h.LastOffset(), x.active)
	if s == Repairable {
		s = Corruption
		if x.aborted == nil && x.p.files[storage.SegmentFileName(x.base, storage.FileTxnIndex)] {
			return nil // the index file was already reported as unusable, and the broker rebuilds it on the next read
		}
	}
	return x.p.reportFile(storage.SegmentFileName(x.base, storage.FileTxnIndex), s, "txnindex-missing", -1, h.LastOffset(),
		"producer %d aborted offsets %d to %d, but the transaction index has no entry for that transaction: "+
			"read_committed consumers receive the aborted records", ended.producer, ended.first, ended.last)
}

// end reports index entries that point past the last batch, and indexes that couldn't be read to their end.
func (x *indexes) end() error {
	if x.stopped {
		return nil
	}
	if e := x.offset; e != nil {
		if err := x.abandon(storage.FileIndex, &x.offsets, "for offset %d at position %d is beyond the log end offset",
			x.base+int64(e.RelativeOffset), e.Position); err != nil {
			return err
		}
	}
	if e := x.time; e != nil {
		if err := x.abandon(storage.FileTimeIndex, &x.times, "with timestamp %d and offset %d is beyond the log end offset",
			e.TimestampMillis, x.base+int64(e.RelativeOffset)); err != nil {
			return err
		}
	}
	for _, c := range []struct {
		kind storage.FileKind
		r    *entryReader
	}{{storage.FileIndex, x.offsets}, {storage.FileTimeIndex, x.times}, {storage.FileTxnIndex, x.aborted}} {
		if c.r != nil && c.r.err != nil {
			if err := x.report(c.kind, Repairable, c.r.pos, "the rest of the index can't be read: %v", c.r.err); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *indexes) close() {
	for _, f := range x.files {
		_ = f.Close()
	}
}
