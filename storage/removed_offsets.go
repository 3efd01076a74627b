package storage

import (
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/batch"
)

// Compaction leaves no trace of what it has removed, so the manifest keeps two bounds on that:
//
//   - gapsBelow: only a segment with a lower base offset may have a gap between its batches. In any other, a gap means
//     that batches were lost, or that a base offset is corrupt. The bound is durable before the gap is.
//   - deletionsRemovedBelow: no tombstone or transaction marker at or after this offset has been removed.

// DeletionsRemovedBelow returns an upper bound on the offsets of the tombstones and transaction markers that compaction
// has removed, here or in the log that this one was copied from. Another copy that ends below this offset can't be
// completed from this log, because it would keep deleted records and never learn how a transaction ended.
func (l *Log) DeletionsRemovedBelow() int64 {
	return min(l.manifest.deletionsRemovedBelow.Load(), l.LogEndOffset())
}

// InheritRemovedDeletions records that the log's batches were copied from a log with the given DeletionsRemovedBelow.
func (l *Log) InheritRemovedDeletions(below int64) {
	l.manifest.raise(&l.manifest.deletionsRemovedBelow, min(below, l.LogEndOffset()))
}

// raise raises one of the bounds. The next write of the manifest stores it.
func (m *manifest) raise(bound *atomic.Int64, to int64) {
	for old := bound.Load(); old < to; old = bound.Load() {
		if bound.CompareAndSwap(old, to) {
			m.markChanged()
		}
	}
}

// lower is the opposite of raise.
func (m *manifest) lower(bound *atomic.Int64, to int64) {
	for old := bound.Load(); old > to; old = bound.Load() {
		if bound.CompareAndSwap(old, to) {
			m.markChanged()
		}
	}
}

// inheritBounds raises the bounds to those of another log's manifest.
func (m *manifest) inheritBounds(other *manifest) {
	m.raise(&m.gapsBelow, other.gapsBelow.Load())
	m.raise(&m.deletionsRemovedBelow, other.deletionsRemovedBelow.Load())
}

// mustBeGapless reports whether a gap between the segment's batches is damage.
func (s *segment) mustBeGapless() bool {
	m := &s.log.manifest
	return m.knowsGaps && s.base >= m.gapsBelow.Load()
}

// recordGaps must succeed before batches are appended that may leave a gap in the active segment. The caller holds mu.
func (l *Log) recordGaps(headers []batch.Header) error {
	held.Check(&l.mu)
	m, v := &l.manifest, l.view.Load()
	before := m.gapsBelow.Load()
	if m.disabled || v.active().base < before || consecutive(headers, v.leo) {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.gapsBelow.Store(v.active().base + 1)
	err := l.writeManifest()
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	if err != nil {
		m.gapsBelow.Store(before)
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
