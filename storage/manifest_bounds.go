package storage

import (
	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
)

// DeletionsRemovedBelow returns an upper bound on the offsets of the tombstones and transaction markers that compaction
// has removed, here or in the log that this one was copied from. Another copy that ends below this offset can't be
// completed from this log, because it would keep deleted records and never learn how a transaction ended.
func (l *Log) DeletionsRemovedBelow() int64 {
	return min(l.manifest.Bound(manifest.DeletionsRemovedBelow), l.LogEndOffset())
}

// InheritRemovedDeletions records that the log's batches were copied from a log with the given DeletionsRemovedBelow.
func (l *Log) InheritRemovedDeletions(below int64) {
	l.manifest.Raise(manifest.DeletionsRemovedBelow, min(below, l.LogEndOffset()))
}

// CleanedBelow returns how far the log's records have been compacted, here or in the log that they were copied from. No
// tombstone or abort marker below this offset applies to any of them, even if the log hasn't reached it yet.
func (l *Log) CleanedBelow() int64 { return l.manifest.Bound(manifest.CleanedBelow) }

// KnownCompactedBelow returns the highest offset that a compaction is known to have reached, here or in a log that this
// one was copied from.
func (l *Log) KnownCompactedBelow() int64 {
	return max(l.firstDirty.Load(), l.CleanedBelow(), l.manifest.Bound(manifest.DeletionsRemovedBelow))
}

// InheritCleaned must be called before batches are appended from a log with the given CleanedBelow.
func (l *Log) InheritCleaned(below int64) {
	v := l.segments.current()
	if v.start == v.leo {
		l.manifest.Raise(manifest.CleanedBelow, below)
	}
	l.manifest.Lower(manifest.CleanedBelow, max(below, v.leo))
}

// mayHaveGaps reports whether the segment may have been written with gaps, as by a compaction or a copy of one.
func (s *segment) mayHaveGaps() bool { return s.base < s.log.manifest.Bound(manifest.GapsBelow) }

// mustBeGapless reports whether a gap between the segment's batches is damage.
func (s *segment) mustBeGapless() bool { return s.log.manifest.KnowsBounds() && !s.mayHaveGaps() }

// IsGap reports whether compaction has removed all batches of these offsets, here or in the log that this one was
// copied from. Offsets that are damaged, lost or outside the log are no gap.
func (l *Log) IsGap(offsets OffsetRange) (bool, error) {
	v := l.segments.current()
	if offsets.Empty() || offsets.Start < v.start || offsets.End > v.leo {
		return false, nil
	}
	if l.integrity.Lost().FirstOutside(offsets) != offsets {
		return false, nil
	}

	for rest := offsets; !rest.Empty(); {
		if !l.manifest.Disabled() && !v.segments[v.floor(rest.Start)].mayHaveGaps() {
			return false, nil
		}
		found, err := l.FingerprintSum(rest)
		isKnown := err == nil && !found.Covers.Empty() && found.Covers.Start == rest.Start
		if !isKnown || found.Bytes > 0 {
			return false, err
		}
		rest.Start = found.Covers.End
	}
	return true, nil
}

// recordGaps must succeed before batches are appended that may leave a gap in the active segment. The caller holds mu.
func (l *Log) recordGaps() error {
	held.Check(&l.mu)
	m, v := l.manifest, l.segments.current()
	if m.Disabled() || v.active().mayHaveGaps() {
		return nil
	}
	if err := m.RaiseDurably(manifest.GapsBelow, v.active().base+1); err != nil {
		return l.fail("writing the segment manifest", err)
	}
	return nil
}

// consecutive reports whether the batches have a record for each offset from the given one on.
func consecutive(headers []batch.Header, next int64) bool {
	for i := range headers {
		if headers[i].BaseOffset != next || isCompacted(headers[i]) {
			return false
		}
		next = headers[i].NextOffset()
	}
	return true
}
