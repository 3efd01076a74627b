package storage

import (
	"fmt"
	"slices"
	"sort"
)

// OffsetRange is the offsets from Start up to, but not including, End.
type OffsetRange struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
}

// Empty reports whether the range has no offset.
func (r OffsetRange) Empty() bool { return r.Start >= r.End }

// Intersect returns the offsets that are in both ranges. The result may be empty.
func (r OffsetRange) Intersect(o OffsetRange) OffsetRange {
	return OffsetRange{Start: max(r.Start, o.Start), End: min(r.End, o.End)}
}

// Overlaps reports whether an offset is in both ranges.
func (r OffsetRange) Overlaps(o OffsetRange) bool { return !r.Intersect(o).Empty() }

// span returns the smallest range that includes both. o must not be empty.
func (r OffsetRange) span(o OffsetRange) OffsetRange {
	if r.Empty() {
		return o
	}
	return OffsetRange{Start: min(r.Start, o.Start), End: max(r.End, o.End)}
}

// String returns the first and the last offset, as in "40..59".
func (r OffsetRange) String() string { return fmt.Sprintf("%d..%d", r.Start, r.End-1) }

// OffsetSet is a set of offsets. Its ranges are sorted, aren't empty and don't touch each other, so equal sets are
// equal slices. The zero value is the empty set. Only Add modifies a set.
type OffsetSet []OffsetRange

// OffsetSetOf returns the union of any ranges.
func OffsetSetOf(ranges ...OffsetRange) (s OffsetSet) {
	for _, r := range ranges {
		s.Add(r)
	}
	return s
}

// Add adds the offsets of a range. Like append, it reuses the set's memory.
func (s *OffsetSet) Add(r OffsetRange) {
	if r.Empty() {
		return
	}
	// The ranges from first up to end overlap r or touch it, and become one with it.
	first := sort.Search(len(*s), func(i int) bool { return (*s)[i].End >= r.Start })
	end := first
	for end < len(*s) && (*s)[end].Start <= r.End {
		r = r.span((*s)[end])
		end++
	}
	*s = slices.Replace(*s, first, end, r)
}

// EndingAbove returns the ranges that end above an offset, in full. The result shares its memory with s.
func (s OffsetSet) EndingAbove(offset int64) OffsetSet {
	return s[sort.Search(len(s), func(i int) bool { return s[i].End > offset }):]
}

// End returns the offset after the set's last one, or 0 if the set is empty.
func (s OffsetSet) End() int64 {
	if len(s) == 0 {
		return 0
	}
	return s[len(s)-1].End
}

// Count returns the number of offsets in the set.
func (s OffsetSet) Count() (n int64) {
	for _, r := range s {
		n += r.End - r.Start
	}
	return n
}

// Skip returns the first offset, from the given one on, that isn't in the set.
func (s OffsetSet) Skip(offset int64) int64 {
	if later := s.EndingAbove(offset); len(later) > 0 && later[0].Start <= offset {
		return later[0].End
	}
	return offset
}

// Contains reports whether all offsets of a range are in the set. That is true for an empty range.
func (s OffsetSet) Contains(r OffsetRange) bool { return s.Skip(r.Start) >= r.End }

// Overlaps reports whether any offset of a range is in the set.
func (s OffsetSet) Overlaps(r OffsetRange) bool {
	later := s.EndingAbove(r.Start)
	return len(later) > 0 && later[0].Overlaps(r)
}

// FirstOutside returns the first consecutive offsets of a range that aren't in the set, or the zero range.
func (s OffsetSet) FirstOutside(r OffsetRange) OffsetRange {
	r.Start = s.Skip(r.Start)
	if later := s.EndingAbove(r.Start); len(later) > 0 {
		r.End = min(r.End, later[0].Start)
	}
	if r.Empty() {
		return OffsetRange{}
	}
	return r
}

// Minus returns the offsets that are in s, but not in o.
func (s OffsetSet) Minus(o OffsetSet) (rest OffsetSet) {
	for _, r := range s {
		for part := o.FirstOutside(r); !part.Empty(); part = o.FirstOutside(r) {
			rest = append(rest, part)
			r.Start = part.End
		}
	}
	return rest
}

// Intersect returns the offsets that are in both sets.
func (s OffsetSet) Intersect(o OffsetSet) OffsetSet { return s.Minus(s.Minus(o)) }

// Within returns the offsets of the set that are in a range.
func (s OffsetSet) Within(r OffsetRange) (within OffsetSet) {
	for _, own := range s.EndingAbove(r.Start) {
		if !own.Overlaps(r) {
			break
		}
		within = append(within, own.Intersect(r))
	}
	return within
}
