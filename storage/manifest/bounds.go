package manifest

// Bound identifies an offset in the manifest. Each is evidence of something that leaves no trace in the batches, or
// that a file without a checksum would otherwise be trusted for.
type Bound int

const (
	// GapsBelow: only a segment with a lower base offset may have a gap between its batches. In any other, a gap means
	// that batches were lost, or that a base offset is corrupt. The bound is durable before the gap is.
	GapsBelow Bound = iota
	// DeletionsRemovedBelow: no tombstone or transaction marker at or after this offset has been removed.
	DeletionsRemovedBelow
	// CleanedBelow limits the first dirty offset, whose checkpoint may be newer than the partition's directory.
	// Compaction would then remove a tombstone, and keep the record that it deletes. It lies beyond the log's end
	// while a compacted log is being copied.
	CleanedBelow
	// TxnsCheckedBelow: the manifest's checksums cover all aborted transactions that end below this offset.
	TxnsCheckedBelow
	numBounds = iota
)

// Bound returns the value of a bound. It takes no lock.
func (m *Manifest) Bound(b Bound) int64 { return m.bounds[b].Load() }

// Raise raises a bound. The next write of the manifest stores it.
func (m *Manifest) Raise(b Bound, to int64) {
	for old := m.bounds[b].Load(); old < to; old = m.bounds[b].Load() {
		if m.bounds[b].CompareAndSwap(old, to) {
			m.MarkChanged()
		}
	}
}

// Lower is the opposite of Raise.
func (m *Manifest) Lower(b Bound, to int64) {
	for old := m.bounds[b].Load(); old > to; old = m.bounds[b].Load() {
		if m.bounds[b].CompareAndSwap(old, to) {
			m.MarkChanged()
		}
	}
}

// TruncateBounds lowers the bounds to a new log end offset. GapsBelow stays, because it refers to whole segments.
func (m *Manifest) TruncateBounds(end int64) {
	for _, b := range []Bound{DeletionsRemovedBelow, CleanedBelow, TxnsCheckedBelow} {
		m.Lower(b, end)
	}
}

// InheritBounds raises the bounds to those of the manifest of a copy. The checksums aren't copied.
func (m *Manifest) InheritBounds(other *Manifest) {
	for _, b := range []Bound{GapsBelow, DeletionsRemovedBelow, CleanedBelow} {
		m.Raise(b, other.bounds[b].Load())
	}
}

// RaiseDurably raises a bound and stores it at once. After an error, the bound is unchanged.
func (m *Manifest) RaiseDurably(b Bound, to int64) error {
	m.writeMu.Lock()
	defer m.writeMu.Unlock()
	before := m.Bound(b)
	m.bounds[b].Store(max(before, to))
	err := m.writeDurably()
	if err != nil {
		m.bounds[b].Store(before)
	}
	return err
}
