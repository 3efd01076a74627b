package storage

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// ErrStaleCopy means that the future log from before a restart can't be reused. The caller must discard its directory
// and start the copy again in a new one.
var ErrStaleCopy = errors.New("the future replica from before the restart can't be reused")

// Copy copies a log (the source) into another data directory (KIP-113, Kafka's ReplicaAlterLogDirsThread). The
// destination is called the future log. It receives the source's batches, segment by segment, while clients continue to
// write to the source. Once the future log has caught up, Finish switches the source to the new directory. The *Log
// stays the same, so the switch is transparent to its users.
//
// Progress and Cancel are safe for concurrent use. The other methods must be called by one goroutine at a time.
type Copy struct {
	source *Log
	// future is nil while the future log isn't open.
	future atomic.Pointer[Log]
	// truncation is the lowest offset to which the source has been truncated since the last truncation of the future log.
	// The value is MaxInt64 if no truncation is pending.
	truncation atomic.Int64
	// resumed means that the directory may already hold a future log.
	resumed bool
	buf     []byte
	// closedTxnsCopied is set once copyClosedTxns has succeeded.
	closedTxnsCopied bool
}

// NewCopy creates a Copy of a log without accessing any file or taking any lock. resumed means that the directory
// passed to Open holds a partial copy from before a restart.
func NewCopy(source *Log, resumed bool) *Copy {
	c := &Copy{source: source, resumed: resumed}
	c.truncation.Store(math.MaxInt64)
	source.copy.Store(c)
	return c
}

// Moving reports whether the log is being moved to another data directory. The log must not be compacted during the
// move: compaction could remove a tombstone from the source before the tombstone is copied, while the future log
// already has the value that it deletes.
func (l *Log) Moving() bool { return l.copy.Load() != nil }

// Cancel detaches the Copy from the source, so that Log.Moving returns false. It takes no lock.
func (c *Copy) Cancel() { c.source.copy.CompareAndSwap(c, nil) }

// Discard closes the future log without flushing it. Its directory isn't removed.
func (c *Copy) Discard() {
	c.buf = nil
	if f := c.future.Swap(nil); f != nil {
		f.Discard()
	}
}

// Progress returns the size of the future log in bytes and how many offsets it is behind the source.
func (c *Copy) Progress() (size, lag int64) {
	end := c.source.LogEndOffset()
	f := c.future.Load()
	if f == nil {
		return 0, end
	}
	return f.Size(), end - f.LogEndOffset()
}

// truncatedTo records that the source was truncated to offset. It does nothing if c is nil.
func (c *Copy) truncatedTo(offset int64) {
	for c != nil {
		old := c.truncation.Load()
		if old <= offset || c.truncation.CompareAndSwap(old, offset) {
			return
		}
	}
}

// Open opens or creates the future log in dir, unless it is already open. For a resumed copy, it keeps the prefix that
// still matches the source. The values of o.RecoveryPoint and o.LogStart are ignored.
func (c *Copy) Open(dir string, o OpenOptions) error {
	if c.future.Load() != nil {
		return nil
	}
	l := c.source
	cfg := l.Config()
	// The future log rolls segments only where the source does, and deletes only records below the source's log start
	// offset.
	cfg.SegmentBytes, cfg.SegmentMillis = math.MaxInt32, math.MaxInt64
	cfg.Delete, cfg.FileDeleteDelayMillis = false, 0
	cfg.FlushMessages = math.MaxInt64
	o.RecoveryPoint, o.LogStart = -1, 0
	o.future = true
	if v := l.segments.current(); !c.resumed {
		o.LogStart = v.segments[v.floor(v.start)].base
	}
	f, err := OpenLog(l.fs, dir, l.tp, l.id, cfg, o)
	if err == nil && c.resumed {
		var end int64
		if f.integrity.NeedsRepair() {
			err = ErrDamaged
		} else if end, err = c.matchingEndOffset(f); err == nil {
			err = f.TruncateTo(end)
		}
		if err != nil {
			f.Discard()
		}
	}
	if err != nil && c.resumed && !DiskFailed(err) && !vfs.OutOfSpace(err) {
		c.resumed = false
		return fmt.Errorf("%w: %w", ErrStaleCopy, err)
	}
	if err != nil {
		return err
	}
	c.resumed = true
	if err := c.copyProducerSnapshot(f); err != nil {
		f.Discard()
		return err
	}
	c.future.Store(f)
	return nil
}

// Advance copies batches into the open future log, until it has copied approximately maxBytes. The result near is true
// if the future log has caught up and has few unsynced bytes. Finish would then hold the source's locks only briefly.
func (c *Copy) Advance(now, maxBytes int64) (copied int64, near bool, err error) {
	if copied, err = c.catchUp(now, maxBytes); err != nil || copied >= maxBytes {
		return copied, false, err
	}
	if err := c.copyClosedTxns(); err != nil {
		return copied, false, err
	}
	if err := c.future.Load().Sync(); err != nil {
		return copied, false, err
	}
	more, err := c.catchUp(now, maxBytes)
	return copied + more, err == nil && more < maxBytes, err
}

// matchingEndOffset returns the offset up to which a future log from before a restart matches the source. In the
// meantime, the source may have been truncated or compacted, or may have lost records in a crash, and different records
// may have been appended.
func (c *Copy) matchingEndOffset(f *Log) (end int64, err error) {
	l := c.source
	v, fv := l.segments.current(), f.segments.current()
	first := v.segments[v.floor(v.start)].base
	if first < fv.segments[0].base { // the future log lacks the source's first records, so it can't be reused
		return 0, nil
	}
	next, stop := iter.Pull(headers(l, v, first))
	defer stop()
	end = fv.leo
	err = fv.walk(first, func(w *walker) error {
		if h, ok := next(); !ok || h != w.header {
			end = w.header.BaseOffset
			return errFound
		}
		return nil
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return end, err
}

// headers iterates over a log's batch headers, starting with the batch that contains the given offset. It stops
// silently at the first unreadable header; the error is reported later, when that batch is copied.
func headers(l *Log, v *view, from int64) iter.Seq[batch.Header] {
	return func(yield func(batch.Header) bool) {
		_ = v.walk(from, func(w *walker) error {
			if !yield(w.header) {
				return errFound
			}
			return nil
		})
	}
}

// copyProducerSnapshot initializes an empty future log with the source's producer snapshot at the future log's first
// offset.
func (c *Copy) copyProducerSnapshot(f *Log) error {
	base := f.LogEndOffset()
	if f.Size() > 0 || base == 0 {
		return nil
	}
	l := c.source
	l.mu.Lock()
	defer l.mu.Unlock()
	b, err := vfs.ReadFile(l.fs, l.dir+"/"+offsetFile(base, suffixSnapshot), maxSnapshotFile)
	if err != nil {
		return nil //nolint:nilerr // most logs have no snapshot at that offset
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.producers.decode(b, base, f.nowMillis); err != nil {
		return nil //nolint:nilerr // the snapshot is optional; the source has the producer state
	}
	if err := vfs.WriteFile(f.fs, f.dir+"/"+offsetFile(base, suffixSnapshot), b, true); err != nil {
		return f.fail("writing a producer snapshot", err)
	}
	f.producers.snapshots = []int64{base}
	return nil
}

// catchUp copies batches until it has copied approximately limit bytes. It returns the number of bytes copied, which is
// 0 if the future log has caught up.
func (c *Copy) catchUp(now, limit int64) (copied int64, err error) {
	for copied < limit {
		n, err := c.copyBatches(now, limit-copied)
		if err != nil || n == 0 {
			return copied, err
		}
		copied += n
	}
	return copied, nil
}

// copyBatches copies consecutive batches from one segment. It returns 0 if the future log has caught up. Errors of the
// future log are kept in futureErr, so that withView doesn't treat them as errors of the source.
func (c *Copy) copyBatches(now, limit int64) (int64, error) {
	f, l := c.future.Load(), c.source
	if l.integrity.NeedsRepair() {
		return 0, fmt.Errorf("%w: %s can't be moved until it is repaired", ErrDamaged, l.name)
	}
	if at := c.truncation.Swap(math.MaxInt64); at < f.LogEndOffset() {
		if err := f.TruncateTo(at); err != nil {
			return 0, err
		}
	}
	var n int64
	var futureErr error
	err := l.withView(func(v *view) error {
		first := v.floor(v.start)
		if futureErr = c.matchLogStart(now, v.segments[first].base); futureErr != nil {
			return nil
		}
		for i := first; i < len(v.segments) && n == 0; i++ {
			s, size := v.segments[i], v.sizeOf(i)
			fv := f.segments.current()
			next := max(fv.leo, fv.active().base)
			if next >= v.endOf(i) && i < len(v.segments)-1 {
				continue
			}
			if fv.active().base < s.base {
				if futureErr = c.rollAt(s, now); futureErr != nil {
					return nil
				}
				next = max(next, s.base)
			}
			b, err := c.readSegment(s, size, next, limit)
			if err != nil {
				return s.readError(err)
			}
			if len(b) == 0 {
				continue
			}
			if _, futureErr = f.AppendAsFollower(now, b); futureErr != nil {
				return nil
			}
			f.segments.current().active().writtenMillis.Store(s.writtenMillis.Load())
			f.SetHighWatermark(f.LogEndOffset())
			n = int64(len(b))
		}
		return nil
	})
	return n, errors.Join(err, futureErr)
}

// matchLogStart deletes the future log's segments below base, which is the base offset of the segment that holds the
// source's log start offset.
func (c *Copy) matchLogStart(now, base int64) error {
	f := c.future.Load()
	switch fv := f.segments.current(); {
	case fv.active().base < base && fv.leo < base:
		return f.Reset(base) // the source has deleted the records that were to be copied next
	case fv.segments[0].base < base:
		if err := f.AdvanceLogStart(min(base, fv.leo)); err != nil {
			return err
		}
		_, err := f.ApplyRetention(now, fv.leo)
		return err
	}
	return nil
}

// readSegment reads whole batches with a total size of approximately limit bytes. It starts with the first batch that
// ends at or after the offset given by next, and returns nil if s has no such batch.
func (c *Copy) readSegment(s *segment, size, next, limit int64) ([]byte, error) {
	if size == 0 {
		return nil, nil
	}
	h, err := s.acquire()
	if err != nil {
		return nil, err
	}
	defer h.unref()
	pos, err := s.position(h, size, next)
	if err != nil || pos >= size {
		return nil, err
	}
	end, _, err := s.lastWithin(h, size, pos, size, max(limit, 1), true)
	if err != nil || end <= pos {
		return nil, err
	}
	if int64(cap(c.buf)) < end-pos {
		c.buf = make([]byte, end-pos)
	}
	b := c.buf[:end-pos]
	return b, vfs.ReadFull(h.log, b, pos)
}

// rollAt starts a new segment of the future log with the same base offset and times as s.
func (c *Copy) rollAt(s *segment, now int64) error {
	l := c.future.Load()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	if err := l.roll(now, s.base); err != nil {
		return err
	}
	l.segments.current().active().inheritTimes(s)
	return nil
}
