// Package offsets implements the rules for consumer lag and for resetting offsets. The commands, the console, the
// control API and the metrics all use them, so that their results are consistent. The package does no I/O: callers
// fetch the partitions' offsets and pass them in.
package offsets

import "math"

// Range is a partition's offset range: from its log start offset up to, but not including, its end offset.
type Range struct{ Start, End int64 }

// Clamp returns the offset in [Start, End] that is closest to offset. An offset of -1, which means that none is
// committed, becomes Start.
func (r Range) Clamp(offset int64) int64 { return min(max(offset, r.Start), r.End) }

// Lag returns how many offsets a group with this committed offset still has to consume. Deleted records don't count,
// and a group without a committed offset (-1) lags by the whole range. The result is never negative.
func (r Range) Lag(committed int64) int64 { return r.End - r.Clamp(committed) }

// Shift returns the offset that is delta away from offset, clamped to the range.
func (r Range) Shift(offset, delta int64) int64 {
	if delta > 0 && offset > math.MaxInt64-delta {
		return r.End
	}
	return r.Clamp(offset + delta)
}
