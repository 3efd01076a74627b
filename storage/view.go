package storage

import (
	"errors"
	"fmt"
	"slices"
	"sort"
)

// view is an immutable snapshot of the log for readers. Each change in segmentList publishes a new one.
type view struct {
	segments []*segment // sorted by base offset and never empty; the last one is the active segment
	start    int64      // log start offset
	leo      int64      // log end offset
	size     int64      // size of the active segment in bytes
	closed   int64      // total size of all other segments in bytes
}

// closedBytes returns the total size of all segments but the last.
func closedBytes(segments []*segment) (bytes int64) {
	for _, s := range segments[:len(segments)-1] {
		bytes += s.size.Load()
	}
	return bytes
}

// check returns an error if the view is inconsistent. It must have a segment. isFirst is set for the view with which a
// log is opened, where a crash may have lost records below the log start offset.
func (v *view) check(isFirst bool) error {
	for i, s := range v.segments[1:] {
		if previous := v.segments[i].base; s.base <= previous {
			return fmt.Errorf("segment %d follows segment %d", s.base, previous)
		}
	}

	// A follower or a move rolls to the next batch's offset if that is too far ahead for the active segment's indexes.
	rolledAcrossGap := v.size == 0 && len(v.segments) > 1
	switch first, last := v.segments[0].base, v.active().base; {
	case v.closed != closedBytes(v.segments):
		return errors.New("a closed segment has changed its size")
	case v.start < first:
		return fmt.Errorf("the log starts at %d, below its first segment %d", v.start, first)
	case v.leo < last && !rolledAcrossGap:
		return fmt.Errorf("the log ends at %d, below its last segment %d", v.leo, last)
	case v.start > v.leo && !isFirst:
		return fmt.Errorf("the log starts at %d, above its end %d", v.start, v.leo)
	}
	return nil
}

func (v *view) active() *segment { return v.segments[len(v.segments)-1] }

// sizeOf returns the size of segment i in bytes, as of this view.
func (v *view) sizeOf(i int) int64 {
	if i == len(v.segments)-1 {
		return v.size
	}
	return v.segments[i].size.Load()
}

// endOf returns the offset after segment i.
func (v *view) endOf(i int) int64 {
	if i == len(v.segments)-1 {
		return v.leo
	}
	return v.segments[i+1].base
}

// floor returns the index of the last segment that begins at or before offset, or 0 if there is none.
func (v *view) floor(offset int64) int {
	n := len(v.segments)
	if v.segments[n-1].base <= offset {
		return n - 1
	}
	return max(sort.Search(n, func(i int) bool { return v.segments[i].base > offset })-1, 0)
}

// validBytes returns the size of segment i without its damaged places.
func (v *view) validBytes(i int) int64 {
	size := v.sizeOf(i)
	for _, e := range v.segments[i].holes() {
		size -= e.end - e.pos
	}
	return size
}

// walk calls fn for each batch, beginning with the batch that contains the given offset. fn accesses the batch through
// the walker.
func (v *view) walk(from int64, fn func(w *walker) error) error {
	for i := v.floor(from); i < len(v.segments); i++ {
		if err := v.walkSegment(i, from, fn); err != nil {
			return err
		}
	}
	return nil
}

func (v *view) walkSegment(i int, from int64, fn func(w *walker) error) error {
	s, size := v.segments[i], v.sizeOf(i)
	if size == 0 {
		return nil
	}
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.unref()
	pos, err := s.position(h, size, from)
	if err != nil {
		return err
	}
	w := s.newWalker(h, pos, size)
	defer w.close()
	for w.next() {
		if err := s.log.checkCanceled(); err != nil {
			return err
		}
		if err := fn(&w); err != nil {
			return err
		}
	}
	return w.err
}

// indexOfSegments returns the index of old[0] in the view's segments. It returns -1 unless all the old segments are
// still in the view, consecutive and closed.
func (v *view) indexOfSegments(old []*segment) int {
	at := v.floor(old[0].base)
	if at+len(old) >= len(v.segments) {
		return -1
	}
	for i, s := range old {
		if v.segments[at+i] != s {
			return -1
		}
	}
	return at
}

// replacedBy returns the segments whose place s takes as the repair of segment i. If s starts earlier (see extendTo),
// a crash in a previous repair may have left a segment there, below the log start offset.
func (v *view) replacedBy(s *segment, i int) []*segment {
	first := slices.IndexFunc(v.segments, func(other *segment) bool { return other.base >= s.base })
	return v.segments[first : i+1]
}
