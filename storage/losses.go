package storage

import (
	"math"
	"slices"
	"sync/atomic"
)

// Loss is a range of offsets whose records no copy of the log has.
type Loss struct {
	OffsetRange
	// Acknowledged is true once an operator has given the records up.
	Acknowledged bool `json:"acknowledged,omitempty"`
}

// Losses holds the losses of a log that the cluster's metadata records. Damage that a recorded loss covers is skipped
// (gaps.go). It remains damage, so it is still repaired if a copy appears, and Log.Read, which backups and repairs
// use, still fails there. A loss has no effect on offsets that the log has. No method takes a lock.
type Losses struct {
	log      *Log
	recorded atomic.Pointer[recordedLosses]
	// cleanedTo stands in for the first dirty offset while only the segments after the last hole are compacted.
	cleanedTo atomic.Int64
}

type recordedLosses struct {
	list []Loss
	// offsets is the union of the list's ranges.
	offsets OffsetSet
}

// Losses returns the log's recorded losses.
func (l *Log) Losses() *Losses { return &l.losses }

// Set replaces the recorded losses, which must be sorted by offset.
func (ls *Losses) Set(losses []Loss) {
	if len(losses) == 0 {
		ls.recorded.Store(nil)
		return
	}
	r := &recordedLosses{list: losses}
	for _, loss := range losses {
		r.offsets.Add(loss.OffsetRange)
	}
	ls.recorded.Store(r)
}

// Recorded returns the losses that were last set. The caller must not modify them.
func (ls *Losses) Recorded() []Loss {
	if r := ls.recorded.Load(); r != nil {
		return r.list
	}
	return nil
}

// offsets returns the sorted offsets of the recorded losses.
func (ls *Losses) offsets() OffsetSet {
	if r := ls.recorded.Load(); r != nil {
		return r.offsets
	}
	return nil
}

// Unrecorded returns the part of the sorted ranges that no recorded loss covers.
func (ls *Losses) Unrecorded(ranges OffsetSet) OffsetSet {
	if r := ls.recorded.Load(); r != nil {
		return ranges.Minus(r.offsets)
	}
	return ranges
}

// Unskipped returns the damaged offsets that no recorded loss covers.
func (ls *Losses) Unskipped() OffsetSet { return ls.Unrecorded(ls.log.Damaged()) }

// Cover reports whether all of the offsets are recorded as lost, apart from those below the log start offset.
func (ls *Losses) Cover(offsets OffsetRange) bool {
	if ls.recorded.Load() == nil || offsets.Empty() {
		return false
	}
	offsets.Start = max(offsets.Start, ls.log.LogStartOffset())
	return ls.offsets().Contains(offsets)
}

func (ls *Losses) unacknowledged() bool {
	return slices.ContainsFunc(ls.Recorded(), func(l Loss) bool { return !l.Acknowledged })
}

// skipAll reports whether s is damaged, but only at recorded losses.
func (ls *Losses) skipAll(s *segment) bool {
	unskipped := func(e badExtent) bool { return !ls.Cover(e.OffsetRange) }
	extents := s.badExtents()
	return len(extents) > 0 && !slices.ContainsFunc(extents, unskipped)
}

// Absent returns the unskipped damage whose bytes are gone, because a file was removed or shortened. Kafka would skip
// these offsets, unlike those of a corrupt batch. bytes estimates how much their repair would add to the log.
func (ls *Losses) Absent() (offsets OffsetSet, bytes int64) {
	v := ls.log.view.Load()
	var unlisted int64 // offsets in files whose size is unknown
	for _, s := range v.segments[v.floor(v.start):] {
		absent, shortBy := s.absentOffsets()
		absent = ls.Unrecorded(absent.Within(OffsetRange{Start: v.start, End: math.MaxInt64}))
		if len(absent) == 0 {
			continue
		}
		if bytes += shortBy; shortBy == 0 {
			unlisted += absent.Count()
		}
		for _, r := range absent {
			offsets.Add(r)
		}
	}
	bytesPerOffset := float64(v.closed+v.size) / float64(max(v.leo-v.start-offsets.Count(), 1))
	return offsets, bytes + int64(bytesPerOffset*float64(unlisted))
}

// absentOffsets returns the holes of s that have no corrupt batch, and how many bytes its file is known to have lost.
func (s *segment) absentOffsets() (offsets OffsetSet, shortBy int64) {
	holes := s.holes()
	if len(holes) == 0 {
		return nil, 0
	}
	file, err := s.stat(suffixLog)
	if err != nil {
		return nil, 0
	}
	expected := s.size.Load()
	if e := s.listing.Entry(); e != nil {
		expected = max(expected, e.Bytes)
	}
	shortBy = max(expected-file.Size(), 0)
	for _, e := range holes {
		cutOff := shortBy > 0 && e.end >= file.Size()
		if e.pos == e.end || cutOff {
			offsets.Add(e.OffsetRange)
		}
	}
	return offsets, shortBy
}

// cleanableFrom returns the offset at which compaction starts: after the last segment with a skipped hole. ok is false
// while a repair is pending, because compaction could remove a tombstone or a marker that a missing record needs.
func (ls *Losses) cleanableFrom(v *view) (offset int64, ok bool) {
	if !ls.log.NeedsRepair() {
		return v.start, true
	}
	offset = v.start
	for i := v.floor(v.start); i < len(v.segments); i++ {
		switch s := v.segments[i]; {
		case ls.skipAll(s):
			offset = v.endOf(i)
		case s.badExtents() != nil || hasStaleState(s):
			return v.start, false
		}
	}
	return offset, true
}

// GiveUp turns the damage within the offsets into an ordinary gap. Unlike Set, it rewrites segments.
func (ls *Losses) GiveUp(offsets OffsetSet, now int64) error {
	nothing := func(wanted OffsetRange) (IntactRecords, error) {
		if covered := offsets.Within(wanted); len(covered) > 0 {
			return IntactRecords{Covers: covered[0]}, nil
		}
		return IntactRecords{}, nil
	}
	return ls.log.withRepair(RepairRequest{NowMillis: now, Fetch: nothing}, func(rp *logRepair) error {
		rp.trustGapsBelow = math.MaxInt64
		return rp.repairDamagedSegments()
	})
}
