package diskbudget

import (
	"cmp"
	"slices"
)

const (
	// MinRollBytes is the size of the smallest segment that is worth its files. Each partition may keep that much that
	// neither retention nor compaction can free.
	MinRollBytes = 64 << 10
	// A segment is rolled at max(capacity/segmentDivisor, minSegmentBytes), however much room there is.
	segmentDivisor  = 64
	minSegmentBytes = 1 << 20
	// activeDivisor limits the active segments together to a part of the room.
	activeDivisor = 4
	// checkDivisor gives the part of the room that may be appended between two checks.
	checkDivisor = 8
	// A data directory is short of room below min(shortPercent of its capacity, maxShortBytes).
	shortPercent  = 15
	maxShortBytes = 10 << 30
	// Clients leave the cleaner at most min(capacity/cleanerDivisor, maxCleanerBytes) of a data directory.
	cleanerDivisor  = 16
	maxCleanerBytes = 3 << 29
)

// Room is what is left of the budget, or of a data directory's file system. The same rules apply to each.
type Room struct {
	// FreeBytes is the room itself.
	FreeBytes int64
	// capacityBytes is the size of the logs plus the room.
	capacityBytes int64
	// shortBytes is the room below which space is freed without the usual intervals and delays.
	shortBytes int64
	// copyBytes is the room that the cleaner needs. It is 0 for a budget, toward which the cleaner's copies don't count.
	copyBytes int64
}

// Room returns what is left of the budget.
func (l Limits) Room(usedBytes int64) Room {
	r := Room{FreeBytes: l.Budget() - usedBytes, capacityBytes: l.Budget(), shortBytes: l.Budget() - l.Soft}
	if l.DeletesEarly { // the logs stay below the soft limit, and lose whole segments there
		r.capacityBytes = l.Soft
	}
	return r
}

// Directory is a measurement of a data directory.
type Directory struct {
	// LogBytes is the size of its logs, and CompactedSegmentBytes that of the largest segment of a compacted one.
	LogBytes, CompactedSegmentBytes int64
	// TotalBytes and FreeBytes are what its file system reports. They are negative or 0 if it doesn't.
	TotalBytes, FreeBytes int64
	OutOfInodes           bool
	// WriteFailed is set if the file system has rejected a write since the previous measurement.
	WriteFailed bool
}

// Room returns the directory's room. It is unknown on a file system that reports no size, or nothing free, until a
// write fails there: root may write on after the last free byte, and some file systems report placeholders.
func (d Directory) Room() (r Room, known bool) {
	reportsRoom := d.TotalBytes > 0 && d.FreeBytes > 0 && !d.OutOfInodes
	if !reportsRoom && !d.WriteFailed {
		return Room{}, false
	}

	// A quota shows only as a failed write. Without inodes, more rolls would make things worse.
	if !d.WriteFailed || d.OutOfInodes {
		r.FreeBytes = max(d.FreeBytes, 0)
	}
	r.capacityBytes = d.LogBytes + r.FreeBytes
	r.shortBytes = min(r.capacityBytes/100*shortPercent, maxShortBytes)
	if d.CompactedSegmentBytes > 0 {
		const indexesAndGrowth = MinRollBytes
		mostForClients := min(r.capacityBytes/cleanerDivisor, maxCleanerBytes)
		r.copyBytes = min(d.CompactedSegmentBytes+indexesAndGrowth, mostForClients/3*2)
	}
	return r, true
}

// After returns the room once the logs have grown by the given number of bytes.
func (r Room) After(grownBytes int64) Room {
	r.FreeBytes -= grownBytes
	return r
}

// MissingBytes returns how much has to be freed before the room isn't short any more.
func (r Room) MissingBytes() int64 { return max(r.shortBytes-r.FreeBytes, 0) }

// KeptFrom returns the room that the appends of clients, of coordinators and of followers leave to the cleaner. Each
// leaves some for the next.
func (r Room) KeptFrom() (clients, coordinators, followers int64) {
	return r.copyBytes + r.copyBytes/2, r.copyBytes + r.copyBytes/4, r.copyBytes
}

// SegmentBytes returns the size at which a segment is rolled. Retention frees whole segments, and compaction needs room
// for the copy of one.
func (r Room) SegmentBytes() int64 { return max(r.capacityBytes/segmentDivisor, minSegmentBytes) }

// MergeBytes returns the size up to which compaction may merge segments. It never exceeds SegmentBytes.
func (r Room) MergeBytes() int64 { return max(r.capacityBytes/segmentDivisor, MinRollBytes) }

// CheckBytes returns after how many appended bytes a check is due, however little time has passed.
func (r Room) CheckBytes() int64 {
	return max(min(r.capacityBytes/segmentDivisor, r.FreeBytes/checkDivisor), MinRollBytes/2)
}

// MayNeedRolls reports whether ChooseRolls can return anything for logs of that size.
func (r Room) MayNeedRolls(logBytes int64) bool {
	return logBytes > r.FreeBytes/activeDivisor || logBytes >= r.SegmentBytes()
}

// ActiveSegment is the active segment of a log, which the caller identifies by a T.
type ActiveSegment[T any] struct {
	Log   T
	Bytes int64
	// Uploaded is set if the segment goes to tiered storage once it is closed.
	Uploaded bool
}

// minUploadBytes returns the size of the smallest segment that is rolled for an upload. It shrinks with the number of
// tiered partitions, so that the segments below it take at most a quarter of the capacity.
func (r Room) minUploadBytes(partitions int64) int64 {
	return min(MinRollBytes, r.capacityBytes/activeDivisor/partitions+1)
}

// ChooseRolls returns the active segments that have reached SegmentBytes, and as many of the next largest as must be
// rolled to make the others small beside the room. It ignores those that are too small, and reuses the slice.
func ChooseRolls[T any](active []ActiveSegment[T], r Room) []ActiveSegment[T] {
	uploaded := int64(0)
	for _, s := range active {
		if s.Uploaded {
			uploaded++
		}
	}
	active = slices.DeleteFunc(active, func(s ActiveSegment[T]) bool {
		if s.Uploaded {
			return s.Bytes < r.minUploadBytes(uploaded)
		}
		return s.Bytes < MinRollBytes
	})
	slices.SortFunc(active, func(a, b ActiveSegment[T]) int { return cmp.Compare(b.Bytes, a.Bytes) })

	allowed := r.FreeBytes / activeDivisor
	for len(active) > 0 {
		smallest := active[len(active)-1].Bytes
		if smallest > allowed || smallest >= r.SegmentBytes() {
			break
		}
		allowed -= smallest
		active = active[:len(active)-1]
	}
	return active
}
