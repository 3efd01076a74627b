package storage

import (
	"errors"
	"hash/crc32"
	"slices"
)

// Kafka's format of the transaction index has no checksum, and a wrong entry hides committed records from consumers.
// The manifest therefore has a checksum for each closed segment's index, and for the active segment's as Close or, on a
// replica, Snapshot left it. Later entries are compared with the batches that recovery replays. A mismatch only makes
// the log rebuild its indexes (stale_state.go), so an outdated checksum does no harm. While the log is open, each
// read is compared with segment.knownTxns.

// txnChecksum describes the first entries of a transaction index.
type txnChecksum struct {
	entries int64
	crc     uint32
}

// activeTxns is the checksum for the segment with the given base offset, which isn't in the manifest yet.
type activeTxns struct {
	base int64
	txnChecksum
}

func checksumOf(txns []AbortedTxn) txnChecksum { return txnChecksum{}.with(txns) }

// with returns the checksum after more entries.
func (c txnChecksum) with(txns []AbortedTxn) txnChecksum {
	buf := make([]byte, 0, min(len(txns), txnBlock)*txnEntrySize)
	for block := range slices.Chunk(txns, txnBlock) {
		c.crc = crc32.Update(c.crc, castagnoli, appendTxnEntries(buf, block))
	}
	c.entries += int64(len(txns))
	return c
}

func (c txnChecksum) isPrefixOf(txns []AbortedTxn) bool {
	return int64(len(txns)) >= c.entries && checksumOf(txns[:c.entries]) == c
}

// hasOtherClosedTxns reports whether a closed segment's index file differs from what c describes.
func (s *segment) hasOtherClosedTxns(c txnChecksum) (bool, error) {
	found, err := s.checksumTxns()
	return err == nil && (found != c || found.entries == maxTxnFile), err
}

// checksumTxns returns the checksum of the segment's index file. That of an invalid file matches no file.
func (s *segment) checksumTxns() (txnChecksum, error) {
	if !s.log.hasAborted.Load() {
		return txnChecksum{}, nil
	}
	txns, err := s.readTxns()
	if errors.Is(err, errTxnIndexCorrupt) {
		return txnChecksum{entries: maxTxnFile}, nil
	}
	return checksumOf(txns), err
}

// hasOtherTxns reports whether the segment's index file has lost or changed any of the entries that c describes.
func (s *segment) hasOtherTxns(c txnChecksum) (bool, error) {
	if c.entries == 0 {
		return false, nil
	}
	txns, err := s.readTxns()
	if err != nil && !errors.Is(err, errTxnIndexCorrupt) {
		return false, err
	}
	return !c.isPrefixOf(txns), nil
}

// checksumActiveTxns makes the next sync store the checksum for the active segment. The caller holds mu.
func (l *Log) checksumActiveTxns() error {
	s := l.view.Load().active()
	if err := s.flushTxns(); err != nil {
		return err
	}
	c, err := s.checksumTxns()
	if err != nil {
		return err
	}
	l.manifest.setActiveTxns(activeTxns{base: s.base, txnChecksum: c})
	if l.manifest.replica && l.hasTransactions() {
		l.manifest.raise(txnsCheckedBelow, l.view.Load().leo)
	}
	return nil
}

// hasTransactions reports whether the log has aborted transactions, or a producer that has ended one. The caller holds
// mu.
func (l *Log) hasTransactions() bool {
	for _, p := range l.producers.producers {
		if p.coordinatorEpoch >= 0 {
			return true
		}
	}
	return l.hasAborted.Load()
}

// checkedSnapshotEnd returns the highest offset from which a replay finds every aborted transaction that the manifest
// has no checksum for. The producer state is that of the latest snapshot.
func (l *Log) checkedSnapshotEnd(v *view) int64 {
	if !l.manifest.knowsBounds {
		return v.leo
	}
	for _, s := range v.segments[:len(v.segments)-1] {
		if s.entry.Load() == nil {
			return s.base
		}
	}
	if l.hasTransactions() {
		return max(v.active().base, l.manifest.bounds[txnsCheckedBelow].Load())
	}
	return v.leo
}

func (m *manifest) loadActiveTxns() activeTxns {
	if a := m.activeTxns.Load(); a != nil {
		return *a
	}
	return activeTxns{}
}

func (m *manifest) setActiveTxns(a activeTxns) {
	if a.entries == 0 {
		a = activeTxns{}
	}
	if a != m.loadActiveTxns() {
		m.activeTxns.Store(&a)
		m.markChanged()
	}
}

// compareActiveTxns compares the stored checksum with its segment's index file, when the log is opened.
func (l *Log) compareActiveTxns(v *view) error {
	a := l.manifest.loadActiveTxns()
	s := v.segments[v.floor(a.base)]
	if s.base != a.base || s.entry.Load() != nil {
		return nil
	}
	changed, err := s.hasOtherTxns(a.txnChecksum)
	if changed {
		s.markStaleState()
	}
	return err
}

// compareWithReplayed compares the segment's index file with the aborted transactions that a replay has found at or
// after offset from. The file may lack the last ones.
func (s *segment) compareWithReplayed(from int64, replayed []AbortedTxn) {
	stored, err := s.readTxns()
	if err != nil {
		return // an invalid index is rebuilt when it is read
	}
	stored = slices.DeleteFunc(stored, func(t AbortedTxn) bool { return t.LastOffset < from })
	if len(stored) > len(replayed) || !slices.Equal(stored, replayed[:len(stored)]) {
		s.markStaleState()
	}
}

// setTxnChecksum updates the segment's checksum, if it has one, for the new contents of its index file.
func (s *segment) setTxnChecksum(txns []AbortedTxn) {
	m := &s.log.manifest
	if a := m.loadActiveTxns(); a.base == s.base && a.entries > 0 {
		m.setActiveTxns(activeTxns{base: s.base, txnChecksum: checksumOf(txns)})
	}
	s.setListedTxns(checksumOf(txns))
}

// setListedTxns updates the checksum in the segment's manifest entry, if it has one.
func (s *segment) setListedTxns(c txnChecksum) {
	if old := s.entry.Load(); old != nil && old.txns != c {
		e := *old
		e.txns = c
		s.entry.Store(&e)
		s.log.manifest.markChanged()
	}
}
