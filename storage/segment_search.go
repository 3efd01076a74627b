package storage

import (
	"errors"
	"io/fs"
	"math"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/vfs"
)

// position returns the position of the first batch that ends at or after offset, or size if there is no such batch.
func (s *segment) position(h *handle, size, offset int64) (int64, error) {
	if offset <= s.base {
		return 0, nil
	}
	if pos, ok := s.hints.position(offset); ok && pos <= size {
		return pos, nil
	}
	var found int64
	err := s.withIndex(h, func(x *segmentIndex) error {
		e, ok, err := s.floorOffset(h, x,
			func(e offsetEntry) bool { return s.base+int64(e.rel) <= offset && int64(e.pos) < size })
		if err != nil {
			return err
		}
		w := s.newWalker(h, int64(e.pos), size)
		defer w.close()
		after := s.base
		for first := ok; w.next(); first = false {
			if first && w.header.LastOffset() != s.base+int64(e.rel) {
				return errIndexCorrupt
			}
			if first {
				after = w.header.BaseOffset
			}
			if err := w.checkBaseOffset(after); err != nil {
				return err
			}
			if w.header.LastOffset() >= offset {
				break
			}
			after = w.header.NextOffset()
		}
		if w.err != nil && w.pos == int64(e.pos) && ok {
			return errIndexCorrupt
		}
		found = w.pos
		return w.err
	})
	return found, err
}

// lastWithin finds the last batch that ends within maxBytes of pos, and not beyond the file position given by limit. It
// returns the file position after that batch (end), and the offset at which to continue reading (next). That offset is
// greater than the batch's last offset, and at most the base offset of the following batch.
func (s *segment) lastWithin(h *handle, size, pos, limit, maxBytes int64, atLeastOne bool) (end, next int64,
	err error) {
	bound := min(pos+maxBytes, limit)
	err = s.withIndex(h, func(x *segmentIndex) error {
		e, ok, err := s.floorOffset(h, x, func(e offsetEntry) bool { return int64(e.pos) <= bound && int64(e.pos) < size })
		if err != nil {
			return err
		}
		ok = ok && int64(e.pos) > pos
		from := pos
		if ok {
			from = int64(e.pos)
		}
		w := s.newWalker(h, from, limit)
		defer w.close()
		end, next = from, math.MinInt64
		for first := true; w.next(); first = false {
			if first && ok && w.header.LastOffset() != s.base+int64(e.rel) {
				return errIndexCorrupt
			}
			if w.pos+w.size > bound && !(atLeastOne && w.pos == pos) {
				if next == math.MinInt64 {
					next = w.header.BaseOffset
				}
				return nil
			}
			end, next = w.pos+w.size, w.header.NextOffset()
		}
		if w.err != nil && w.pos == from && ok {
			return errIndexCorrupt
		}
		return w.err
	})
	return end, next, err
}

// withIndex calls fn with the segment's index. If the index doesn't match the .log file, it calls fn again with a
// rebuilt index. If that fails too, it calls fn with an empty index, so that fn scans the segment from its start.
func (s *segment) withIndex(h *handle, fn func(x *segmentIndex) error) error {
	x, err := s.loadIndex(h)
	if err != nil {
		return err
	}
	err = fn(x)
	if err == nil || !mayBeIndexError(err) {
		return err
	}
	if y, rerr := s.reindex(h, x, err); rerr == nil {
		if err = fn(y); err == nil || !mayBeIndexError(err) {
			return err
		}
	}
	return fn(&segmentIndex{lastTime: noTimestamp})
}

func mayBeIndexError(err error) bool {
	return errors.Is(err, errIndexCorrupt) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrClosed) ||
		errors.Is(err, vfs.ErrShortRead)
}

// reindex rebuilds x, the index of a closed segment, after x was found not to match the .log file. It never rebuilds
// the active segment's index, which is guarded by Log.mu and was checked at startup.
func (s *segment) reindex(h *handle, x *segmentIndex, cause error) (*segmentIndex, error) {
	s.openMu.Lock()
	defer s.openMu.Unlock()
	if now := s.index.Load(); now != x {
		return now, nil
	}
	if s == s.log.view.Load().active() {
		return nil, errIndexCorrupt
	}
	y, err := s.rebuildIndexes(h, cause)
	if err != nil {
		return nil, err
	}
	s.index.Store(y)
	return y, nil
}

// hints caches the start and end positions of the last few reads. A read that continues or repeats one of them needs no
// index lookup.
type hints struct {
	ring [4]atomic.Pointer[hint]
	next atomic.Uint32
}

// hint records the result of one read. The read started at offset, whose batch is at file position pos, and was limited
// to maxBytes. It stopped at file position end, where the first batch at or after nextOffset starts. bounded is true if
// the read stopped because of maxBytes, and false if it ran out of data.
type hint struct {
	offset, pos     int64
	nextOffset, end int64
	maxBytes        int64
	bounded         bool
}

func (hs *hints) add(h *hint) { hs.ring[hs.next.Add(1)%uint32(len(hs.ring))].Store(h) }

func (hs *hints) clear() {
	for i := range hs.ring {
		hs.ring[i].Store(nil)
	}
}

// position returns the cached position of the first batch that ends at or after offset, if there is one.
func (hs *hints) position(offset int64) (int64, bool) {
	for i := range hs.ring {
		if h := hs.ring[i].Load(); h != nil {
			if h.offset == offset {
				return h.pos, true
			}
			if h.nextOffset == offset {
				return h.end, true
			}
		}
	}
	return 0, false
}

func (hs *hints) findBounded(pos, maxBytes int64) *hint {
	for i := range hs.ring {
		if h := hs.ring[i].Load(); h != nil && h.bounded && h.pos == pos && h.maxBytes == maxBytes {
			return h
		}
	}
	return nil
}
