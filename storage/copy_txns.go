package storage

import (
	"slices"

	"github.com/kbroker/kbroker/internal/base/held"
)

// A future log can't derive all entries of its transaction indexes from its batches, because retention or compaction
// may have removed the start of a transaction. It gets the source's entries instead.

// txnsBySegment has aborted transactions, by the future log's segment whose index lists them.
type txnsBySegment map[*segment][]AbortedTxn

// copyClosedTxns copies the entries of the future log's closed segments, once. Each changed index takes fsyncs, which
// would otherwise block appends during the swap.
func (c *Copy) copyClosedTxns() error {
	if c.closedTxnsCopied {
		return nil
	}
	c.source.mu.Lock()
	txns, err := c.sourceTxns()
	c.source.mu.Unlock()
	if err != nil {
		return err
	}

	segments := c.future.Load().segments.current().segments
	err = c.setTxns(txns, segments[:len(segments)-1])
	c.closedTxnsCopied = err == nil
	return err
}

// sourceTxns returns the source's entries, or nil if neither log has any. The caller holds the source's mu.
func (c *Copy) sourceTxns() (txnsBySegment, error) {
	l, f := c.source, c.future.Load()
	held.Check(&l.mu)
	if err := l.writable(); err != nil {
		return nil, err
	}
	if !l.hasAborted.Load() && !f.hasAborted.Load() {
		return nil, nil
	}

	v, fv := l.segments.current(), f.segments.current()
	found := txnsBySegment{}
	for _, s := range v.segments[v.floor(v.start):] {
		if err := s.flushTxns(); err != nil {
			return nil, l.fail("writing a transaction index", err)
		}
		txns, err := s.readTxns()
		if err != nil {
			return nil, s.readError(err)
		}
		for _, t := range txns {
			to := fv.segments[fv.floor(t.LastOffset)]
			found[to] = append(found[to], t)
		}
	}
	return found, nil
}

// setTxns replaces the indexes of those of the future log's segments that differ from txns.
func (c *Copy) setTxns(txns txnsBySegment, segments []*segment) error {
	if txns == nil {
		return nil
	}
	f := c.future.Load()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range segments {
		if s.listsExactly(txns[s]) {
			continue
		}
		f.dirUnsynced = true
		if len(txns[s]) > 0 {
			f.hasAborted.Store(true) // so that the swap corrects these entries, even if the source loses all of its own
		}
		if err := s.replaceTxns(txns[s]); err != nil {
			return f.fail("writing a transaction index", err)
		}
	}
	return nil
}

// listsExactly reports whether the segment's transaction index is readable and has just these entries. The caller holds
// Log.mu.
func (s *segment) listsExactly(txns []AbortedTxn) bool {
	if s.flushTxns() != nil {
		return false
	}
	listed, err := s.readTxns()
	return err == nil && slices.Equal(listed, txns)
}
