package storage

import (
	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/batch"
)

// bound identifies an offset in the manifest. Each is evidence of something that leaves no trace in the batches, or
// that a file without a checksum would otherwise be trusted for.
type bound int

const (
	// gapsBelow: only a segment with a lower base offset may have a gap between its batches. In any other, a gap means
	// that batches were lost, or that a base offset is corrupt. The bound is durable before the gap is.
	gapsBelow bound = iota
	// deletionsRemovedBelow: no tombstone or transaction marker at or after this offset has been removed.
	deletionsRemovedBelow
	// cleanedBelow limits the first dirty offset, whose checkpoint may be newer than the partition's directory.
	// Compaction would then remove a tombstone, and keep the record that it deletes. It lies beyond the log's end
	// while a compacted log is being copied.
	cleanedBelow
	// txnsCheckedBelow: the manifest's checksums cover all aborted transactions that end below this offset.
	txnsCheckedBelow
	numBounds = iota
)

// DeletionsRemovedBelow returns an upper bound on the offsets of the tombstones and transaction markers that compaction
// has removed, here or in the log that this one was copied from. Another copy that ends below this offset can't be
// completed from this log, because it would keep deleted records and never learn how a transaction ended.
func (l *Log) DeletionsRemovedBelow() int64 {
	return min(l.manifest.bounds[deletionsRemovedBelow].Load(), l.LogEndOffset())
}

// InheritRemovedDeletions records that the log's batches were copied from a log with the given DeletionsRemovedBelow.
func (l *Log) InheritRemovedDeletions(below int64) {
	l.manifest.raise(deletionsRemovedBelow, min(below, l.LogEndOffset()))
}

// CleanedBelow returns how far the log's records have been compacted, here or in the log that they were copied from. No
// tombstone or abort marker below this offset applies to any of them, even if the log hasn't reached it yet.
func (l *Log) CleanedBelow() int64 { return l.manifest.bounds[cleanedBelow].Load() }

// InheritCleaned must be called before batches are appended from a log with the given CleanedBelow.
func (l *Log) InheritCleaned(below int64) {
	v := l.view.Load()
	if v.start == v.leo {
		l.manifest.raise(cleanedBelow, below)
	}
	l.manifest.lower(cleanedBelow, max(below, v.leo))
}

// raise raises a bound. The next write of the manifest stores it.
func (m *manifest) raise(b bound, to int64) {
	for old := m.bounds[b].Load(); old < to; old = m.bounds[b].Load() {
		if m.bounds[b].CompareAndSwap(old, to) {
			m.markChanged()
		}
	}
}

// lower is the opposite of raise.
func (m *manifest) lower(b bound, to int64) {
	for old := m.bounds[b].Load(); old > to; old = m.bounds[b].Load() {
		if m.bounds[b].CompareAndSwap(old, to) {
			m.markChanged()
		}
	}
}

// truncateBounds lowers the bounds to a new log end offset. gapsBelow stays, because it refers to whole segments.
func (m *manifest) truncateBounds(end int64) {
	for _, b := range []bound{deletionsRemovedBelow, cleanedBelow, txnsCheckedBelow} {
		m.lower(b, end)
	}
}

// inheritBounds raises the bounds to those of the manifest of a copy. The checksums aren't copied.
func (m *manifest) inheritBounds(other *manifest) {
	for _, b := range []bound{gapsBelow, deletionsRemovedBelow, cleanedBelow} {
		m.raise(b, other.bounds[b].Load())
	}
}

// loadBounds applies the bounds to a log that is being opened. If an older version has written a replica's log, it
// derives them from the log instead, because the next start will rely on them.
func (l *Log) loadBounds(v *view) {
	m := &l.manifest
	m.lower(deletionsRemovedBelow, v.leo)
	m.lower(txnsCheckedBelow, v.leo)
	switch {
	case m.knowsBounds:
		l.firstDirty.Store(min(l.firstDirty.Load(), m.bounds[cleanedBelow].Load(), v.leo))
	case m.replica && v.leo > 0:
		m.raise(gapsBelow, v.active().base+1)
		m.raise(cleanedBelow, min(l.firstDirty.Load(), v.leo))
	}
}

// mustBeGapless reports whether a gap between the segment's batches is damage.
func (s *segment) mustBeGapless() bool {
	m := &s.log.manifest
	return m.knowsBounds && s.base >= m.bounds[gapsBelow].Load()
}

// recordGaps must succeed before batches are appended that may leave a gap in the active segment. The caller holds mu.
func (l *Log) recordGaps(headers []batch.Header) error {
	held.Check(&l.mu)
	m, v := &l.manifest, l.view.Load()
	before := m.bounds[gapsBelow].Load()
	if m.disabled || v.active().base < before || consecutive(headers, v.leo) {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bounds[gapsBelow].Store(v.active().base + 1)
	err := l.writeManifest()
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	if err != nil {
		m.bounds[gapsBelow].Store(before)
		return l.fail("writing the segment manifest", err)
	}
	return nil
}

// consecutive reports whether the batches have all offsets from the given one on.
func consecutive(headers []batch.Header, next int64) bool {
	for i := range headers {
		if headers[i].BaseOffset != next {
			return false
		}
		next = headers[i].NextOffset()
	}
	return true
}
