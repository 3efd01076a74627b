package storage

import "sort"

// view is an immutable snapshot of the log for readers. Every change publishes a new one.
type view struct {
	segments []*segment // sorted by base offset and never empty; the last one is the active segment
	start    int64      // log start offset
	leo      int64      // log end offset
	size     int64      // size of the active segment in bytes
	closed   int64      // total size of all other segments in bytes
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
