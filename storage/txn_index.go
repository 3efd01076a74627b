package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	txnEntrySize = 2 + 4*8
	// maxTxnTail is the number of transaction index entries that are buffered in memory before they are written.
	maxTxnTail = 32
	// maxTxnFile limits the size of a transaction index file. No segment can have enough aborted transactions to exceed
	// it.
	maxTxnFile = 1 << 30
)

var errTxnIndexCorrupt = errors.New("transaction index is corrupt")

// txnIndex is what a segment has in memory of its transaction index.
type txnIndex struct {
	// known describes the entries that this process has written to the file, or first read from it.
	known atomic.Pointer[txnSummary]
	// swapped has the entries while compaction is swapping the segment in. If it is nil, they are read from the file.
	swapped atomic.Pointer[[]AbortedTxn]
	// surviving caches the entries that a segment with lost holes may lack.
	surviving atomic.Pointer[survivingTxns]
	// tail has the entries that haven't been written yet. unsynced means that the file has entries that aren't synced
	// yet. Both are guarded by Log.mu.
	tail     []AbortedTxn
	unsynced bool
}

// inherit takes over the state of the same file.
func (x *txnIndex) inherit(old *txnIndex) {
	x.tail, x.unsynced = old.tail, old.unsynced
	x.known.Store(old.known.Load())
}

func appendTxnEntries(dst []byte, txns []AbortedTxn) []byte {
	be := binary.BigEndian
	for _, t := range txns {
		dst = be.AppendUint16(dst, 0)
		dst = be.AppendUint64(dst, uint64(t.ProducerID))
		dst = be.AppendUint64(dst, uint64(t.FirstOffset))
		dst = be.AppendUint64(dst, uint64(t.LastOffset))
		dst = be.AppendUint64(dst, uint64(t.LastStableOffset))
	}
	return dst
}

// txnBlock is how many entries of a transaction index are read at a time.
const txnBlock = 1024

// readTxns returns the entries of a segment's transaction index file, or nil if there is no file. A file that has lost
// or changed entries while the log was open is corrupt.
func (s *segment) readTxns() ([]AbortedTxn, error) {
	if now := s.txns.swapped.Load(); now != nil {
		return slices.Clone(*now), nil
	}
	known := s.txns.known.Load()
	txns, err := s.readTxnFile()
	switch {
	case err != nil:
		return nil, err
	case known == nil:
		s.txns.known.CompareAndSwap(nil, noTxns.with(txns))
	case !describesPrefix(known.TxnChecksum, txns) && s.txns.known.Load() == known && !s.renamingForDeletion.Load():
		return nil, fmt.Errorf("%w: the file of segment %d has changed", errTxnIndexCorrupt, s.base)
	}
	return txns, nil
}

// readTxnFile fails at the first invalid entry, so a large corrupt file doesn't cause a large allocation.
func (s *segment) readTxnFile() ([]AbortedTxn, error) {
	f, err := s.openFile(suffixTxns, os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size > maxTxnFile {
		return nil, fmt.Errorf("%w: file size of %d bytes in segment %d exceeds the limit", errTxnIndexCorrupt, size, s.base)
	}
	if size%txnEntrySize != 0 {
		return nil, fmt.Errorf("%w: incomplete entry in segment %d", errTxnIndexCorrupt, s.base)
	}
	n := size / txnEntrySize
	txns := make([]AbortedTxn, 0, min(n, txnBlock))
	block := make([]byte, min(n, txnBlock)*txnEntrySize)
	last := int64(-1)
	for pos := int64(0); pos < size; pos += int64(len(block)) {
		block = block[:min(int64(len(block)), size-pos)]
		if err := vfs.ReadFull(f, block, pos); err != nil {
			return nil, unreadableAs(errTxnIndexCorrupt, err)
		}
		for b := block; len(b) > 0; b = b[txnEntrySize:] {
			t, version := DecodeTxnIndexEntry(b)
			if version != 0 || t.LastOffset <= last || t.LastOffset < s.base || t.FirstOffset > t.LastOffset {
				return nil, fmt.Errorf("%w: invalid entry %d in segment %d", errTxnIndexCorrupt, len(txns), s.base)
			}
			txns, last = append(txns, t), t.LastOffset
		}
	}
	return txns, nil
}

// flushTxns writes the buffered entries to the file. The caller holds Log.mu.
func (s *segment) flushTxns() error {
	if len(s.txns.tail) == 0 {
		return nil
	}
	off := int64(0)
	if info, err := s.log.fs.Stat(s.path(suffixTxns)); err == nil {
		off = info.Size() / txnEntrySize * txnEntrySize
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if off == 0 {
		s.txns.known.CompareAndSwap(nil, noTxns)
	} else if s.txns.known.Load() == nil {
		_, _ = s.readTxns() // this sets known; readers report an error
	}
	known := s.txns.known.Load()
	if err := appendToFile(s.log.fs, s.path(suffixTxns), off, appendTxnEntries(nil, s.txns.tail)); err != nil {
		return err
	}
	if known != nil {
		s.txns.known.Store(known.with(s.txns.tail))
		s.setListedTxns(s.txns.known.Load().TxnChecksum) // recovery adds entries to closed segments
	}
	s.txns.tail = nil
	s.txns.unsynced = true
	return nil
}

// hasTxns reports whether the segment has a transaction index file. The file may be empty.
func (s *segment) hasTxns() (bool, error) {
	_, err := s.stat(suffixTxns)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
