package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/manifest"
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
	known atomic.Pointer[manifest.TxnChecksum]
	// swapped has the entries while compaction is swapping the segment in. If it is nil, they are read from the file.
	swapped atomic.Pointer[[]AbortedTxn]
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
		s.txns.known.CompareAndSwap(nil, new(checksumOf(txns)))
	case !describesPrefix(*known, txns) && s.txns.known.Load() == known && !s.renamingForDeletion.Load():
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
		s.txns.known.CompareAndSwap(nil, &manifest.TxnChecksum{})
	} else if s.txns.known.Load() == nil {
		_, _ = s.readTxns() // this sets known; readers report an error
	}
	known := s.txns.known.Load()
	if err := appendToFile(s.log.fs, s.path(suffixTxns), off, appendTxnEntries(nil, s.txns.tail)); err != nil {
		return err
	}
	if known != nil {
		s.txns.known.Store(new(extendChecksum(*known, s.txns.tail)))
		s.setListedTxns(*s.txns.known.Load()) // recovery adds entries to closed segments
	}
	s.txns.tail = nil
	s.txns.unsynced = true
	return nil
}

// AbortedTxns lists the aborted transactions that overlap the offset range [from, upTo), in the order of their markers,
// like Kafka's UnifiedLog.collectAbortedTransactions. ErrOffsetOutOfRange means that the segment that held the start of
// the range has been deleted, along with its transaction index. A caller that has read records from that segment must
// not deliver them, because it can't tell which of them were aborted.
func (l *Log) AbortedTxns(from, upTo int64) ([]AbortedTxn, error) {
	txns, err := l.abortedTxns(from, upTo)
	if errors.Is(err, errTxnIndexCorrupt) {
		l.mu.Lock()
		err = l.rebuildTxnIndexes(err)
		l.mu.Unlock()
		if err != nil {
			return nil, err
		}
		txns, err = l.abortedTxns(from, upTo)
	}
	if err == nil && from < l.view.Load().segments[0].base {
		return nil, fmt.Errorf("%w: offset %d is below the first segment of %s", ErrOffsetOutOfRange, from, l.name)
	}
	return txns, err
}

func (l *Log) abortedTxns(from, upTo int64) ([]AbortedTxn, error) {
	for {
		found, changed, err := l.collectAborted(from, upTo)
		if !changed {
			return found, err
		}
		if err := l.Err(); err != nil { // a truncation failed halfway, so the view won't change any more
			return nil, err
		}
	}
}

// hasTxns reports whether the segment has a transaction index file. The file may be empty.
func (s *segment) hasTxns() (bool, error) {
	_, err := s.stat(suffixTxns)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// collectAborted makes one attempt to collect the aborted transactions. changed is true if a segment was replaced
// concurrently, in which case the caller must retry.
func (l *Log) collectAborted(from, upTo int64) (found []AbortedTxn, changed bool, err error) {
	if !l.hasAborted.Load() && !l.findings.everDamaged.Load() {
		return []AbortedTxn{}, false, nil
	}
	// Reading the buffered entries requires mu. Logs without aborted transactions have returned above, without taking the
	// lock.
	l.mu.Lock()
	v := l.view.Load()
	active := v.active()
	tail := append([]AbortedTxn(nil), active.txns.tail...)
	l.mu.Unlock()

	found = []AbortedTxn{}
	for i := v.floor(from); i < len(v.segments); i++ {
		s := v.segments[i]
		if hasStaleState(s) {
			return nil, false, fmt.Errorf("%w: the aborted transactions in segment %d of %s are unknown", ErrDamaged,
				s.base, l.name)
		}
		txns, err := s.readTxns()
		if s.deleted.Load() {
			return nil, true, nil
		}
		if err != nil {
			return nil, false, err
		}
		if s == active {
			// Add the buffered entries, except those that were written to the file in the meantime.
			for _, t := range tail {
				if n := len(txns); n == 0 || txns[n-1].LastOffset < t.LastOffset {
					txns = append(txns, t)
				}
			}
		}
		for _, t := range txns {
			if t.LastOffset >= from && t.FirstOffset < upTo {
				found = append(found, t)
			}
			if t.LastStableOffset >= upTo {
				return found, false, nil
			}
		}
	}
	return found, false, nil
}
