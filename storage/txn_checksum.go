package storage

import (
	"errors"
	"hash/crc32"
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage/manifest"
)

// Kafka's format of the transaction index has no checksum, and a wrong entry hides committed records from consumers.
// The manifest therefore has a checksum for each closed segment's index, and for the active segment's as Close left it.
// On a replica, Snapshot also covers the durable entries. Later entries are compared with the batches that recovery
// replays. A mismatch only makes the log rebuild its indexes (stale_state.go), so an outdated checksum does no harm.
// While the log is open, each read is compared with txnIndex.known.

func checksumOf(txns []AbortedTxn) manifest.TxnChecksum {
	return extendChecksum(manifest.TxnChecksum{}, txns)
}

// extendChecksum returns the checksum after more entries.
func extendChecksum(c manifest.TxnChecksum, txns []AbortedTxn) manifest.TxnChecksum {
	buf := make([]byte, 0, min(len(txns), txnBlock)*txnEntrySize)
	for block := range slices.Chunk(txns, txnBlock) {
		c.CRC = crc32.Update(c.CRC, castagnoli, appendTxnEntries(buf, block))
	}
	c.Entries += int64(len(txns))
	return c
}

// describesPrefix reports whether c is the checksum of the first entries of txns.
func describesPrefix(c manifest.TxnChecksum, txns []AbortedTxn) bool {
	return int64(len(txns)) >= c.Entries && checksumOf(txns[:c.Entries]) == c
}

// hasOtherClosedTxns reports whether a closed segment's index file differs from what c describes.
func (s *segment) hasOtherClosedTxns(c manifest.TxnChecksum) (bool, error) {
	found, err := s.checksumTxns()
	return err == nil && (found != c || found.Entries == maxTxnFile), err
}

// checksumTxns returns the checksum of the segment's index file. That of an invalid file matches no file.
func (s *segment) checksumTxns() (manifest.TxnChecksum, error) {
	return s.checksumTxnsBelow(math.MaxInt64)
}

// checksumTxnsBelow is like checksumTxns, for the transactions that end below an offset.
func (s *segment) checksumTxnsBelow(end int64) (manifest.TxnChecksum, error) {
	if !s.log.hasAborted.Load() {
		return manifest.TxnChecksum{}, nil
	}
	txns, err := s.readTxns()
	if errors.Is(err, errTxnIndexCorrupt) {
		return manifest.TxnChecksum{Entries: maxTxnFile}, nil
	}
	return checksumOf(slices.DeleteFunc(txns, func(t AbortedTxn) bool { return t.LastOffset >= end })), err
}

// hasOtherTxns reports whether the segment's index file has lost or changed any of the entries that c describes.
func (s *segment) hasOtherTxns(c manifest.TxnChecksum) (bool, error) {
	if c.Entries == 0 {
		return false, nil
	}
	txns, err := s.readTxns()
	if err != nil && !errors.Is(err, errTxnIndexCorrupt) {
		return false, err
	}
	return !describesPrefix(c, txns), nil
}

// checksumActiveTxns makes the next sync store the checksum for the active segment's transactions that end below an
// offset. They must be durable by then, or a power loss would look like corruption. The caller holds mu.
func (l *Log) checksumActiveTxns(end int64) error {
	s := l.segments.current().active()
	if len(s.txns.tail) > 0 && s.txns.tail[0].LastOffset < end {
		if err := s.flushTxns(); err != nil {
			return err
		}
	}
	c, err := s.checksumTxnsBelow(end)
	if err != nil {
		return err
	}

	// A sync may store the manifest at any moment, so the bound never exceeds what the checksum covers.
	l.manifest.Lower(manifest.TxnsCheckedBelow, end)
	l.manifest.SetActiveTxns(manifest.ActiveTxns{Base: s.base, TxnChecksum: c})
	if l.replica && l.hasTransactions() {
		l.manifest.Raise(manifest.TxnsCheckedBelow, end)
	}
	l.snapshotted.checksummedEnd = end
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
	m := s.log.manifest
	if a := m.ActiveTxns(); a.Base == s.base && a.Entries > 0 {
		m.SetActiveTxns(manifest.ActiveTxns{Base: s.base, TxnChecksum: checksumOf(txns)})
	}
	s.setListedTxns(checksumOf(txns))
}

// setListedTxns updates the checksum in the segment's manifest entry, if it has one.
func (s *segment) setListedTxns(c manifest.TxnChecksum) {
	s.amendEntry(func(e *manifest.Entry) { e.Txns = c })
}
