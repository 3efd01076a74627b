package storage

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// Integrity knows which offsets of a log are damaged or lost. docs/contributing/damage.md has the states:
//
//	hole        a file is missing, shortened or corrupt
//	difference  the batches are valid, but other replicas have other ones
//	damaged     a hole or a difference
//	lost        the metadata records that no copy has the records (losses.go)
//	unresolved  damaged, and not lost
//	gap         no records and no damage, as after compaction or Log.GiveUp
//
// Each segment carries its own damage (segment_integrity.go), so that both are replaced together. Its methods take no
// lock and change no file; Log.Verify, Log.Repair and Log.GiveUp do that.
type Integrity struct {
	log *Log
	// These summarize the segments, so that nothing has to go through those of an intact log. everDamaged is true if any
	// segment has been damaged or stale since the log was opened.
	everDamaged, hasSuspects, hasUnrecognized atomic.Bool
	// repairs counts the completed repairs.
	repairs atomic.Int64

	losses atomic.Pointer[recordedLosses]
	// withoutCopy has the argument of SetWithoutCopy.
	withoutCopy atomic.Pointer[OffsetSet]
	// survivingStart caches FirstSurvivingOffset while the oldest records are lost.
	survivingStart atomic.Pointer[survivingStart]
	// cleanedTo stands in for the first dirty offset while only the segments after the last hole are compacted.
	cleanedTo atomic.Int64
	// replayMu lets only one goroutine replay partly lost segments (surviving_txns.go). It is taken before Log.mu.
	replayMu sync.Mutex
}

// Integrity returns what is known about the log's damage and losses.
func (l *Log) Integrity() *Integrity { return &l.integrity }

// Damaged returns the holes and differences between the log start offset and the log end offset, lost or not.
//
// Missing and shortened segments are known as soon as the log is open. Corrupt bytes are known once recovery or Verify
// has read them. Holes are remembered across restarts, until Repair, GiveUp, retention or a truncation removes them.
func (in *Integrity) Damaged() OffsetSet { return in.offsetsOf((*segment).badExtents) }

// Unresolved returns the damaged offsets that aren't lost. Followers stop there.
func (in *Integrity) Unresolved() OffsetSet { return in.Damaged().Minus(in.Lost()) }

// UnresolvedHoles is Unresolved without the differences. Consumers stop there.
func (in *Integrity) UnresolvedHoles() OffsetSet {
	return in.offsetsOf((*segment).holes).Minus(in.Lost())
}

func (in *Integrity) offsetsOf(extents func(*segment) []badExtent) (offsets OffsetSet) {
	if !in.everDamaged.Load() {
		return nil
	}
	v := in.log.segments.current()
	for _, s := range v.segments {
		for _, e := range extents(s) {
			offsets.Add(e.Intersect(OffsetRange{Start: v.start, End: v.leo}))
		}
	}
	return offsets
}

// Absent returns the unresolved holes whose bytes are gone, because a file was removed or shortened. Kafka would skip
// these offsets, unlike those of a corrupt batch. bytes estimates how much their repair would add to the log.
func (in *Integrity) Absent() (offsets OffsetSet, bytes int64) {
	v := in.log.segments.current()
	var unlisted int64 // offsets in files whose size is unknown
	for _, s := range v.segments[v.floor(v.start):] {
		absent, shortBy := s.absentOffsets()
		absent = absent.Within(OffsetRange{Start: v.start, End: math.MaxInt64}).Minus(in.Lost())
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

// NeedsRepair reports whether Repair has work to do. That is the case if Damaged isn't empty, but also if the log only
// has invalid bytes or a stale transaction index, which Repair fixes without another copy.
func (in *Integrity) NeedsRepair() bool {
	if !in.everDamaged.Load() {
		return false
	}
	v := in.log.segments.current()
	return slices.ContainsFunc(v.segments[v.floor(v.start):], func(s *segment) bool {
		return s.badExtents() != nil || s.integrity().staleState
	})
}

// Repairs returns how often the log has stopped needing a repair through Repair or GiveUp.
func (in *Integrity) Repairs() int64 { return in.repairs.Load() }

// CompleteFrom returns the offset from which neither damage nor a loss affects a read, or 0 if the log has none. A hole
// can leave the aborted transactions of later segments unknown until it is repaired, and even those of future records.
func (in *Integrity) CompleteFrom() int64 {
	offset := max(in.Damaged().End(), in.Lost().End())
	if !in.NeedsRepair() {
		return offset
	}
	v := in.log.segments.current()
	if hasStaleState(v.active()) {
		return math.MaxInt64
	}
	for i, s := range v.segments {
		if hasStaleState(s) {
			offset = max(offset, v.endOf(i))
		}
	}
	return offset
}

// cleanableFrom returns the offset at which compaction starts: after the last segment with a lost hole. ok is false
// while a repair is pending, because compaction could remove a tombstone or a marker that a missing record needs.
func (in *Integrity) cleanableFrom(v *view) (offset int64, ok bool) {
	if !in.NeedsRepair() {
		return v.start, true
	}
	offset = v.start
	for i := v.floor(v.start); i < len(v.segments); i++ {
		switch s := v.segments[i]; {
		case in.onlyLost(s):
			offset = v.endOf(i)
		case s.badExtents() != nil || hasStaleState(s):
			return v.start, false
		}
	}
	return offset, true
}

// HasSuspects reports whether a segment is suspect: its file has changed, or a read has found an invalid batch in it.
// Reads of a suspect segment verify their batches, until Verify has checked it.
func (in *Integrity) HasSuspects() bool { return in.hasSuspects.Load() }

// TakeUnrecognized returns, once, the first offset of each segment whose file may have been replaced: those that have
// changed, and those that weren't in the manifest when the log was opened, such as the active one. For a closed
// segment it also returns the last offset, because an older copy of the file may differ only in its tail.
func (in *Integrity) TakeUnrecognized() (offsets []int64) {
	if !in.hasUnrecognized.Swap(false) {
		return nil
	}
	v := in.log.segments.current()
	for i := v.floor(v.start); i < len(v.segments); i++ {
		s := v.segments[i]
		if !s.takeUnrecognized() {
			continue
		}
		offsets = append(offsets, max(s.base, v.start))
		if s != v.active() {
			offsets = append(offsets, v.endOf(i)-1)
		}
	}
	return offsets
}
