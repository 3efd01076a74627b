package storage

import (
	"errors"
	"io/fs"
	"math"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/vfs"
)

// This file finds positions in a segment's .log file. The offset index is sparse, so a search takes the closest entry
// in front of its target, and walks the batch headers from there. The batch at that entry must be the one that the
// entry describes; otherwise the index is corrupt, and withIndex repeats the search.

// position returns the position of the first batch that ends at or after offset, or size if there is no such batch.
func (s *segment) position(h *handle, size, offset int64) (int64, error) {
	if offset <= s.base {
		return 0, nil
	}
	if pos, ok := s.hints.position(offset); ok && pos <= size {
		return pos, nil
	}

	var pos int64
	err := s.withIndex(h, func(x *segmentIndex) error {
		// Without an entry, the walk starts at position 0.
		entry, hasEntry, err := s.floorOffset(h, x,
			func(e offsetEntry) bool { return s.base+int64(e.rel) <= offset && int64(e.pos) < size })
		if err != nil {
			return err
		}

		w := s.newWalker(h, int64(entry.pos), size)
		defer w.close()
		expectedOffset := s.base
		for atEntry := hasEntry; w.next(); atEntry = false {
			if atEntry {
				if w.header.LastOffset() != s.base+int64(entry.rel) {
					return errIndexCorrupt
				}
				expectedOffset = w.header.BaseOffset
			}
			if err := w.checkBaseOffset(expectedOffset); err != nil {
				return err
			}
			if w.header.LastOffset() >= offset {
				break
			}
			expectedOffset = w.header.NextOffset()
		}

		noBatchAtEntry := hasEntry && w.err != nil && w.pos == int64(entry.pos)
		if noBatchAtEntry {
			return errIndexCorrupt
		}
		pos = w.pos
		return w.err
	})
	return pos, err
}

// lastWithin finds the last batch that ends within maxBytes of pos, and not beyond the file position given by limit. It
// returns the file position after that batch, and the offset at which to continue reading. That offset is greater than
// the batch's last offset, and at most the base offset of the following batch.
func (s *segment) lastWithin(h *handle, size, pos, limit, maxBytes int64, atLeastOne bool) (end, nextOffset int64,
	err error) {
	maxEnd := min(pos+maxBytes, limit)
	err = s.withIndex(h, func(x *segmentIndex) error {
		entry, hasEntry, err := s.floorOffset(h, x,
			func(e offsetEntry) bool { return int64(e.pos) <= maxEnd && int64(e.pos) < size })
		if err != nil {
			return err
		}
		// All batches in front of the entry fit, so the walk can skip them.
		from := pos
		fromEntry := hasEntry && int64(entry.pos) > pos
		if fromEntry {
			from = int64(entry.pos)
		}

		w := s.newWalker(h, from, limit)
		defer w.close()
		end, nextOffset = from, math.MinInt64
		for first := true; w.next(); first = false {
			if first {
				if fromEntry && w.header.LastOffset() != s.base+int64(entry.rel) {
					return errIndexCorrupt
				}
				nextOffset = w.header.BaseOffset
			}
			fits := w.pos+w.size <= maxEnd
			required := atLeastOne && w.pos == pos // FETCH-01
			if !fits && !required {
				return nil
			}
			end, nextOffset = w.pos+w.size, w.header.NextOffset()
		}

		noBatchAtEntry := fromEntry && w.err != nil && w.pos == from
		if noBatchAtEntry {
			return errIndexCorrupt
		}
		return w.err
	})
	return end, nextOffset, err
}

// withIndex calls fn with the segment's index. If the index doesn't match the .log file, it calls fn again with a
// rebuilt index. If that fails too, it calls fn with an empty index, so that fn scans the segment from its start.
func (s *segment) withIndex(h *handle, fn func(x *segmentIndex) error) error {
	index, err := s.loadIndex(h)
	if err != nil {
		return err
	}
	err = fn(index)
	if err == nil || !mayBeIndexError(err) {
		return err
	}

	if rebuilt, rebuildErr := s.reindex(h, index, err); rebuildErr == nil {
		if err := fn(rebuilt); err == nil || !mayBeIndexError(err) {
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
	if current := s.index.Load(); current != x {
		return current, nil // another reader has rebuilt it, or an append has extended it
	}
	if s == s.log.segments.current().active() {
		return nil, errIndexCorrupt
	}

	rebuilt, err := s.rebuildIndexes(h, cause)
	if err != nil {
		return nil, err
	}
	s.index.Store(rebuilt)
	return rebuilt, nil
}

// hints caches the start and end positions of the last few reads. A read that continues or repeats one of them needs no
// index lookup.
type hints struct {
	ring [4]atomic.Pointer[hint]
	next atomic.Uint32
}

// hint records the result of one read, which started at offset and was limited to maxBytes.
type hint struct {
	offset, maxBytes int64
	readSpan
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

// findBounded returns an earlier read from pos that was cut short by the same maxBytes, or nil.
func (hs *hints) findBounded(pos, maxBytes int64) *hint {
	for i := range hs.ring {
		if h := hs.ring[i].Load(); h != nil && h.bounded && h.pos == pos && h.maxBytes == maxBytes {
			return h
		}
	}
	return nil
}
