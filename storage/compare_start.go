package storage

import (
	"errors"
	"slices"

	"github.com/kbroker/kbroker/storage/manifest"
)

// CompareStart verifies the log start offset, given that of a replica that has all committed records from there on. If
// that replica starts earlier, so does this log from now on, and the offsets in between that it lacks are damaged.
func (l *Log) CompareStart(other int64) error {
	return l.CompareScannedStart(other, l.ScanStart(other))
}

// CompareScannedStart is CompareStart for a caller that holds locks of its own, and has called ScanStart before it took
// them. It reads only the segments for which scanned has no current result.
func (l *Log) CompareScannedStart(other int64, scanned StartScan) error {
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil || l.StartVerified() {
		return err
	}
	v := l.segments.current()
	if other >= v.start {
		l.manifest.SetStart(manifest.Start{Offset: v.start})
		return nil
	}
	l.logger.Error("the log starts later than another replica's, and no deletion explains that", "partition", l.name,
		"start", v.start, "other", other)
	// The damage is stored first, because nothing questions a verified start after a crash.
	if err := l.reportGaps(OffsetRange{Start: other, End: v.start}, scanned); err != nil {
		return err
	}
	l.savedStart.namesUnknown()
	l.copy.Load().truncatedTo(0)
	if first := v.segments[0].base; other < first {
		missing := OffsetRange{Start: max(other-maxStraddledOffsets, 0), End: first}
		return l.addMissingSegment(missing, manifest.Start{Offset: other})
	}
	l.segments.beginRewrite() // ends a running repair, which would leave out the offsets below the old start
	defer l.segments.endRewrite()
	l.segments.lowerStart(other)
	l.manifest.SetStart(manifest.Start{Offset: other})
	return nil
}

// StartScan has the gaps that a lower log start offset would uncover. The zero value has no results.
type StartScan struct {
	// offsets lie between the two log start offsets.
	offsets    OffsetRange
	generation generation
	segments   map[*segment]scannedGaps
}

// scannedGaps is a segment's damage: what was known before a scan, and what that has found.
type scannedGaps struct{ known, found []badExtent }

// ScanStart does the reading for CompareScannedStart, which may take long. It takes no lock, and changes nothing.
func (l *Log) ScanStart(other int64) StartScan {
	generation := l.segments.generation()
	v := l.segments.current()
	if l.StartVerified() || other >= v.start {
		return StartScan{}
	}

	scanned := StartScan{offsets: OffsetRange{Start: other, End: v.start}, generation: generation,
		segments: map[*segment]scannedGaps{}}
	for i, s := range v.segments {
		if s == v.active() && v.size == 0 { // findGaps skips it, but it may get a batch before the comparison
			continue
		}
		known := s.badExtents()
		if found, err := l.findGaps(v, i, scanned.offsets); err == nil { // reportGaps handles an error that persists
			scanned.segments[s] = scannedGaps{known: known, found: found}
		}
	}
	return scanned
}

// findGaps returns the damage of segment i, if its gaps at some offsets count as holes. A repair fetches nothing below
// the log start offset, so a segment's base offset doesn't show which batches it has. It returns nothing for a segment
// without such offsets.
func (l *Log) findGaps(v *view, i int, offsets OffsetRange) ([]badExtent, error) {
	s := v.segments[i]
	scan := segmentScan{offsets: OffsetRange{Start: s.base, End: v.endOf(i)}, size: v.sizeOf(i),
		missing: s.holeOffsets(), epochs: &l.epochs}
	isEmptyActive := s == v.active() && scan.size == 0
	if isEmptyActive || !scan.offsets.Overlaps(offsets) {
		return nil, nil
	}
	scan.missing.Add(offsets.Intersect(scan.offsets))
	return s.scan(scan)
}

// reportGaps durably turns the segments' gaps at some offsets below the log start offset into holes. The caller holds
// startMu, syncMu and mu; mu is released meanwhile.
func (l *Log) reportGaps(offsets OffsetRange, scanned StartScan) error {
	v, now, generation := l.segments.current(), l.nowMillis, l.segments.generation()
	l.mu.Unlock()
	defer l.mu.Lock()
	if scanned.offsets != offsets || l.segments.changedSince(scanned.generation) {
		scanned = StartScan{}
	}

	for i, s := range v.segments {
		gaps, wasScanned := scanned.segments[s]
		var err error
		if !wasScanned || !slices.Equal(gaps.known, s.badExtents()) {
			gaps.found, err = l.findGaps(v, i, offsets)
		}
		if err != nil {
			if err = s.readError(err); errors.Is(err, ErrDamaged) {
				continue // the segment is suspect now, but Verify reaches it only once the start is lower
			}
			return err
		}
		if len(gaps.found) == 0 || slices.Equal(gaps.found, s.badExtents()) {
			continue
		}

		err = l.changeClosedLocked(s, now, generation, func() {
			s.reportDamage(gaps.found)
			s.markStaleState()
		})
		if err != nil {
			return err
		}
	}
	return nil
}
