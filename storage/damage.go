package storage

import (
	"fmt"
	"os"
	"slices"

	"github.com/kbroker/kbroker/storage/manifest"
)

// ErrDamaged means that an operation needs records that the log should hold, but that are missing or corrupt. It may
// succeed after a repair. The error wraps ErrCorruptMessage.
var ErrDamaged = fmt.Errorf("%w: the log is damaged", ErrCorruptMessage)

// badExtent is a damaged place in a segment. The range has the offsets that are missing there. The bytes of the .log
// file from pos up to end aren't valid batches. Either may be empty: a missing segment has no bytes, and invalid bytes
// between two consecutive batches have no offsets.
type badExtent struct {
	OffsetRange
	pos, end int64
	// valid is true if the bytes are valid batches after all, but not the right ones. A repair sets them aside.
	valid bool
	// differs is true if the only evidence is that other replicas have other batches here. Such a place never stops a
	// consumer, isn't stored in the manifest, and changes only once its whole replacement has been fetched.
	differs bool
	// unreadable is true if the disk couldn't deliver some of the bytes.
	unreadable bool
}

func isDifference(e badExtent) bool { return e.differs }

// holes returns the damaged places that can't be read.
func (s *segment) holes() []badExtent {
	extents := s.badExtents()
	if slices.ContainsFunc(extents, isDifference) {
		return slices.DeleteFunc(slices.Clone(extents), isDifference)
	}
	return extents
}

// holeOffsets returns the offsets of the holes.
func (s *segment) holeOffsets() OffsetSet { return extentOffsets(s.holes()) }

func extentOffsets(extents []badExtent) (offsets OffsetSet) {
	for _, e := range extents {
		offsets.Add(e.OffsetRange)
	}
	return offsets
}

// setDamage records the damaged places of a segment. It does nothing if there are none.
func (s *segment) setDamage(extents []badExtent) {
	if len(extents) == 0 {
		return
	}
	// Retention and lookups by time must still count the missing records.
	written := s.writtenMillis.Load()
	latest := s.maxTimeWithoutBatches()
	if known := s.maxTime.Load(); known != nil && known.timestamp >= 0 {
		// A timestamp that was read from an earlier process's bytes may be the corrupt part.
		if s.integrity().unverifiedBytes == 0 || known.timestamp > latest.timestamp {
			latest.timestamp = known.timestamp
		}
	}
	// So may the manifest's, if the segment was listed after its time index had been rebuilt from those bytes.
	if e := s.listing.Entry(); e != nil && s.integrity().timesUnverified && written > latest.timestamp {
		latest.timestamp = written
		s.amendEntry(func(e *manifest.Entry) { e.MaxTimestamp = latest.timestamp })
	}
	s.maxTime.Store(&latest)
	s.markDamaged(extents)
}

// maxTimeWithoutBatches returns what stands in for the largest timestamp of batches that can't be read.
func (s *segment) maxTimeWithoutBatches() timeEntry {
	if e := s.listing.Entry(); e != nil {
		return timeEntry{timestamp: e.MaxTimestamp}
	}
	return timeEntry{timestamp: s.writtenMillis.Load()}
}

// reportDamage is setDamage for damage that was just found.
func (s *segment) reportDamage(extents []badExtent) {
	if len(extents) == 0 || slices.Equal(extents, s.badExtents()) {
		return
	}
	s.setDamage(extents)
	if len(s.holes()) == 0 {
		s.log.logger.Warn("a segment differs from the other replicas; fetching their records", "partition", s.log.name,
			"segment", s.base, "offsets", fmt.Sprint(extentOffsets(extents)))
		return
	}
	s.log.logger.Error("a segment is missing, incomplete or corrupt", "partition", s.log.name, "segment", s.base,
		"offsets", fmt.Sprint(s.holeOffsets()), "unreadable", slices.ContainsFunc(extents, isUnreadable))
}

// reportMissingEnd reports offsets that should follow the segment's last byte.
func (s *segment) reportMissingEnd(missing OffsetRange) {
	size := s.size.Load()
	s.reportDamage(append(slices.Clone(s.badExtents()), badExtent{OffsetRange: missing, pos: size, end: size}))
	s.setMaxTime(s.maxTimeWithoutBatches()) // recovery has seen only the remaining batches, which are the oldest
}

// setMaxTime stores the largest timestamp of the segment's valid batches, unless a missing batch may have a larger one.
func (s *segment) setMaxTime(latest timeEntry) {
	if known := s.maxTime.Load(); s.badExtents() == nil || known == nil || known.timestamp < latest.timestamp {
		s.maxTime.Store(&latest)
	}
}

// markReplayOverDamage must be called when state is derived from the batches at and after the given offset.
func markReplayOverDamage(v *view, from int64) {
	for _, s := range v.segments[v.floor(from):] {
		s.markReplayed()
		if len(s.holeOffsets().EndingAbove(from)) > 0 {
			s.markStaleState()
		}
	}
}

func (l *Log) damagedError(r OffsetRange) error {
	return fmt.Errorf("%w: offsets %v of %s are missing or corrupt", ErrDamaged, r, l.name)
}

// addMissingSegment adds an empty, closed segment for offsets that the log should hold. They lie either in front of the
// first segment, or at the damaged end of another. The caller holds startMu, syncMu and mu.
func (l *Log) addMissingSegment(missing OffsetRange, start manifest.Start) error {
	l.segments.beginRewrite() // ends a running compaction or repair
	defer l.segments.endRewrite()
	s := newSegment(l, missing.Start)
	s.setCreated(l.nowMillis)
	s.setDamage([]badExtent{{OffsetRange: missing}})
	s.markStaleState()
	at := 0
	if v := l.segments.current(); missing.Start > v.segments[0].base {
		at = v.floor(missing.Start) + 1
		v.segments[at-1].endAt(missing.Start)
	}
	l.segments.insertMissing(at, s, start.Offset)
	l.manifest.Add(&s.listing, manifest.Entry{Start: missing.Start, End: missing.End, MaxTimestamp: l.nowMillis})
	// The manifest comes first, because an empty file alone would look like an ordinary gap after a crash.
	err := l.withdraw(nil, start)
	if err == nil {
		err = l.createEmptyFile(s.path(suffixLog))
	}
	if err != nil {
		s.markSuspect() // Verify creates the file
		return l.fail("adding a missing segment", err)
	}
	return nil
}

// endAt ends a closed segment at an offset within its last damaged place.
func (s *segment) endAt(offset int64) {
	extents := slices.Clone(s.badExtents())
	extents[len(extents)-1].End = offset
	s.setDamage(extents)
	s.amendEntry(func(e *manifest.Entry) { e.End = offset })
}

func (l *Log) createEmptyFile(name string) error {
	f, err := l.fs.Open(name, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	return f.Close()
}
