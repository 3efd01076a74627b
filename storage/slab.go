package storage

// maxSlab is the maximum number of values that a slab allocates at a time.
const maxSlab = 16

// slab allocates values in groups, to reduce the number of allocations. The group size doubles up to maxSlab. A live
// value keeps its whole group from being garbage-collected.
type slab[T any] struct {
	free []T
	size int
}

func (s *slab[T]) take() *T {
	if len(s.free) == 0 {
		s.size = min(max(2*s.size, 1), maxSlab)
		s.free = make([]T, s.size)
	}
	v := &s.free[0]
	s.free = s.free[1:]
	return v
}
