package storage

import (
	"cmp"
	"slices"
)

// maxVerifiedRanges limits the ranges of one segment. Each sequential reader needs one.
const maxVerifiedRanges = 16

// verifiedRange is a part of a .log file that a read has verified: whole batches, which serve reads at these offsets.
type verifiedRange struct {
	bytes   byteRange
	offsets OffsetRange
}

// verifiedRanges keeps reads from verifying the same bytes again before the scrubber arrives. It is sorted by position,
// and never modified.
type verifiedRanges []verifiedRange

// cover reports whether a read of these bytes, for this offset, has already been verified.
func (ranges verifiedRanges) cover(bytes byteRange, offset int64) bool {
	return slices.ContainsFunc(ranges, func(r verifiedRange) bool {
		hasBytes := r.bytes.from <= bytes.from && bytes.end <= r.bytes.end
		return hasBytes && r.offsets.Start <= offset && offset < r.offsets.End
	})
}

// with returns a copy that also covers added. At the limit, it drops the smallest of the other ranges.
func (ranges verifiedRanges) with(added verifiedRange) verifiedRanges {
	var others verifiedRanges
	for _, r := range ranges {
		switch {
		case r.isContinuedBy(added):
			added = r.joinedWith(added)
		case added.isContinuedBy(r):
			added = added.joinedWith(r)
		default:
			others = append(others, r)
		}
	}

	if len(others) == maxVerifiedRanges {
		slices.SortStableFunc(others, func(a, b verifiedRange) int { return cmp.Compare(a.size(), b.size()) })
		others = others[1:]
	}
	others = append(others, added)
	slices.SortStableFunc(others, func(a, b verifiedRange) int { return cmp.Compare(a.bytes.from, b.bytes.from) })
	return others
}

func (r verifiedRange) size() int64 { return r.bytes.end - r.bytes.from }

// isContinuedBy reports whether next starts within r or at its end, in both bytes and offsets. Adjacent bytes alone
// prove nothing, because neither read has checked whether batches are missing between them.
func (r verifiedRange) isContinuedBy(next verifiedRange) bool {
	if next.bytes.from == r.bytes.end {
		return next.offsets.Start == r.offsets.End
	}
	startsWithin := r.bytes.from <= next.bytes.from && next.bytes.from < r.bytes.end
	return startsWithin && r.offsets.Start <= next.offsets.Start && next.offsets.Start < r.offsets.End
}

func (r verifiedRange) joinedWith(next verifiedRange) verifiedRange {
	r.bytes.end = max(r.bytes.end, next.bytes.end)
	r.offsets.End = max(r.offsets.End, next.offsets.End)
	return r
}
