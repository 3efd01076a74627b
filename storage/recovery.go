package storage

import (
	"errors"
	"io/fs"
	"slices"
)

// recover verifies everything after the checkpointed recovery point, truncates the log at the first invalid batch that
// isn't below intactEnd, and rebuilds the indexes. It returns the offset at which it started reading.
func (l *Log) recover(v *view, intactEnd int64, indexed []int64, o *OpenOptions) (from int64, err error) {
	known := o.RecoveryPoint >= 0
	recoveryPoint := max(o.RecoveryPoint, v.segments[0].base)
	readFrom := recoveryPoint
	if o.verifyAll {
		readFrom = v.segments[0].base
	}
	if l.manifest.Disabled() {
		intactEnd = -1
	}
	from = -1
	for i := 0; i < len(v.segments); i++ {
		s := v.segments[i]
		last := i == len(v.segments)-1
		if !last && v.segments[i+1].base <= recoveryPoint {
			if o.verifyAll {
				if err := l.findDamage(v, i, intactEnd, o); err != nil {
					return 0, err
				}
			}
			continue
		}
		var next, first int64
		var truncated bool
		if s.size.Load() == 0 && !slices.Contains(indexed, s.base) && s.badExtents() == nil {
			next, first = s.base, s.base // the segment is new and empty, so there is nothing to read or repair
			s.setEmpty()
		} else if next, first, truncated, err = l.recoverSegment(v, i, readFrom, intactEnd, o); err != nil {
			return 0, err
		}
		if from < 0 {
			from = first
		}
		v.leo = next
		if last {
			break
		}
		if s.listing.Entry() != nil { // the segment was compared with the manifest, so a gap behind it is legitimate
			continue
		}
		// A gap between segments normally means data loss. There are two exceptions. First, Kafka's compaction leaves gaps
		// (kbroker's doesn't), so if the recovery point is unknown, a gap in the compacted section is accepted. Second, if a
		// batch's offsets are too large for 32-bit relative offsets, prepareAppend starts a new segment at that batch's base
		// offset, which also leaves a gap.
		compacted := !known && l.cfg.Load().Compact && v.segments[i+1].base <= l.firstDirty.Load()
		gap := next != v.segments[i+1].base && !o.Gaps && !compacted && v.segments[i+1].base-s.base <= MaxRelativeOffset
		if gap && !truncated {
			if gap, err = l.fitsRelativeOffsets(next, v.segments[i+1]); err != nil {
				return 0, err
			}
		}
		if !truncated && !gap {
			continue
		}
		if !truncated && next < min(o.RecoveryPoint, intactEnd, v.endOf(i)) { // durable records are missing
			size := s.size.Load()
			s.reportDamage(append(slices.Clone(s.badExtents()),
				badExtent{OffsetRange: OffsetRange{Start: next, End: v.endOf(i)}, pos: size, end: size}))
			continue
		}
		if !truncated && v.endOf(i) <= intactEnd {
			continue // a compaction or a repair had withdrawn the segment from the manifest
		}
		l.logger.Warn("setting aside the segments that follow a truncated or incomplete segment", "partition", l.name, "end",
			next, "segments",
			len(v.segments)-i-1,
			"first", v.segments[i+1].base)
		l.reportTruncation(Truncation{Segment: s.base, Position: s.size.Load(), Offset: next,
			Segments: len(v.segments) - i - 1})
		// Remove the segments from newest to oldest, so that a crash leaves no gap in the log.
		for _, lost := range slices.Backward(v.segments[i+1:]) {
			if err := l.setAside(lost); err != nil {
				return 0, err
			}
		}
		v.segments = v.segments[:i+1]
		if err := l.syncRemovals(); err != nil {
			return 0, err
		}
	}
	// The previous process may not have synced everything.
	l.dirUnsynced, l.dirCreatedChange = true, l.dataDir.Load().changed()
	return from, nil
}

// fitsRelativeOffsets reports whether the batches of s would fit into a segment with the given base offset, without
// overflowing a relative offset. If so, prepareAppend had no reason to skip offsets when it created s, and a gap before
// s means that records were lost.
func (l *Log) fitsRelativeOffsets(offset int64, s *segment) (bool, error) {
	end, err := l.endOfFile(s.path(suffixLog), s.base)
	if err != nil && !isBadData(err) {
		return false, err
	}
	return end-1-offset <= MaxRelativeOffset, nil
}

func (l *Log) reportTruncation(c Truncation) {
	if l.onTruncation != nil {
		l.onTruncation(c)
	}
}

func (l *Log) removeFiles(s *segment) error {
	l.manifest.Unlist(&s.listing)
	s.deleted.Store(true)
	s.release()
	for _, suffix := range []string{suffixLog, suffixIndex, suffixTimes, suffixTxns} {
		if err := l.fs.Remove(s.path(suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
