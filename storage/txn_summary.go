package storage

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"

	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// txnPageEntries is the number of entries in a full txnPage, which is about 4 KiB of the file.
const txnPageEntries = 120

// txnPage describes consecutive entries of a transaction index file.
type txnPage struct {
	entries                                     int32
	crc                                         uint32
	minFirstOffset, lastOffset, maxStableOffset int64
}

// txnSummary describes a transaction index file, in less than a hundredth of its size, so that a fetch can find and
// verify the part that it needs. It is immutable, but a later summary may append to the same array.
type txnSummary struct {
	manifest.TxnChecksum
	full []txnPage
	last txnPage
}

// noTxns is the summary of an empty or missing file.
var noTxns = &txnSummary{}

// with returns the summary after more entries.
func (x txnSummary) with(txns []AbortedTxn) *txnSummary {
	x.TxnChecksum = extendChecksum(x.TxnChecksum, txns)
	buf := make([]byte, 0, txnEntrySize)
	for i, t := range txns {
		p := &x.last
		if p.entries == 0 {
			p.minFirstOffset = t.FirstOffset
		}
		p.entries++
		p.crc = crc32.Update(p.crc, castagnoli, appendTxnEntries(buf, txns[i:i+1]))
		p.minFirstOffset, p.lastOffset = min(p.minFirstOffset, t.FirstOffset), t.LastOffset
		p.maxStableOffset = max(p.maxStableOffset, t.LastStableOffset)
		if p.entries == txnPageEntries {
			x.full, x.last = append(x.full, *p), txnPage{}
		}
	}
	return &x
}

func (x *txnSummary) numPages() int { return int(x.Entries+txnPageEntries-1) / txnPageEntries }

func (x *txnSummary) page(i int) txnPage {
	if i < len(x.full) {
		return x.full[i]
	}
	return x.last
}

// setKnownTxns records the new contents of the segment's index file. The caller holds Log.mu.
func (s *segment) setKnownTxns(txns []AbortedTxn) {
	s.txns.known.Store(noTxns.with(txns))
	s.log.txnSegments = nil
}

// readTxnPage returns the verified bytes of page i of the segment's index file.
func (s *segment) readTxnPage(i int, page txnPage) ([]byte, error) {
	b := make([]byte, page.entries*txnEntrySize)
	f, err := s.openFile(suffixTxns, os.O_RDONLY)
	if err == nil {
		err = vfs.ReadFull(f, b, int64(i)*txnPageEntries*txnEntrySize)
		_ = f.Close()
	}
	differs := err == nil && crc32.Checksum(b, castagnoli) != page.crc
	if differs || errors.Is(err, fs.ErrNotExist) || errors.Is(err, vfs.ErrShortRead) {
		return nil, fmt.Errorf("%w: the file of segment %d has changed", errTxnIndexCorrupt, s.base)
	}
	return b, unreadableAs(errTxnIndexCorrupt, err)
}
