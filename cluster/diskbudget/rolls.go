package diskbudget

import (
	"cmp"
	"slices"
)

const (
	// MinRollBytes is the size of the smallest segment that is worth its files. Each partition may keep that much that
	// neither retention nor compaction can free.
	MinRollBytes = 64 << 10
	// activeDivisor limits the active segments together to a part of the free space.
	activeDivisor = 4
	// checkDivisor gives the part of the budget that may be appended between two checks.
	checkDivisor = 64
	// mergeDivisor gives the part of the budget up to which compaction merges segments. It needs space for their copy.
	mergeDivisor = 256
)

// CheckBytes returns after how many appended bytes a check is due, however little time has passed.
func (l Limits) CheckBytes() int64 { return l.Budget() / checkDivisor }

// MergeBytes returns the size up to which compaction may merge segments, or 0 if only segment.bytes limits that.
func (l Limits) MergeBytes() int64 {
	if !l.HasBudget() {
		return 0
	}
	return max(l.Budget()/mergeDivisor, MinRollBytes)
}

// MayNeedRolls reports whether ChooseRolls can return anything. It can't below a fifth of the budget.
func (l Limits) MayNeedRolls(usedBytes int64) bool {
	return l.HasBudget() && usedBytes > l.Free(usedBytes)/activeDivisor
}

// ActiveSegment is the active segment of a log, which the caller identifies by a T.
type ActiveSegment[T any] struct {
	Log   T
	Bytes int64
}

// ChooseRolls returns the largest of the active segments, as many as must be rolled to make the others small beside the
// free space. It ignores those below MinRollBytes, and reuses the slice.
func ChooseRolls[T any](active []ActiveSegment[T], freeBytes int64) []ActiveSegment[T] {
	active = slices.DeleteFunc(active, func(s ActiveSegment[T]) bool { return s.Bytes < MinRollBytes })
	slices.SortFunc(active, func(a, b ActiveSegment[T]) int { return cmp.Compare(b.Bytes, a.Bytes) })

	allowed := freeBytes / activeDivisor
	for len(active) > 0 && active[len(active)-1].Bytes <= allowed {
		allowed -= active[len(active)-1].Bytes
		active = active[:len(active)-1]
	}
	return active
}
