package storage

import (
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/storage/batch"
)

// cleanedTxns tracks transactions during a sequential scan of a log, like Kafka's CleanedTransactionMetadata. It
// identifies what compaction can remove: aborted records, and the markers of transactions that have no batches left.
type cleanedTxns struct {
	// pending are the aborted transactions that begin after the current batch, sorted by first offset.
	pending []AbortedTxn
	// aborted are the aborted transactions that have begun and whose marker hasn't been read yet, by producer ID.
	aborted map[int64]*abortedTxnState
	// committed holds the IDs of the producers for which the scan has read a batch of a committed transaction, but not yet
	// the transaction's marker.
	committed map[int64]struct{}
	// kept are the aborted transactions that still have at least one batch. They must stay in the transaction index of the
	// segment that holds their marker, so that consumers can filter out those batches.
	kept []AbortedTxn
	// keepAll keeps every marker, because the scan starts after batches that may belong to its transaction.
	keepAll bool
}

type abortedTxnState struct {
	AbortedTxn
	// seen is true if one of the transaction's batches was read.
	seen bool
}

// add adds aborted transactions to pending, and drops duplicates.
func (c *cleanedTxns) add(txns []AbortedTxn) {
	if len(txns) == 0 {
		return
	}
	c.pending = append(c.pending, txns...)
	slices.SortFunc(c.pending, func(a, b AbortedTxn) int {
		return cmp.Or(cmp.Compare(a.FirstOffset, b.FirstOffset), cmp.Compare(a.ProducerID, b.ProducerID))
	})
	c.pending = slices.Compact(c.pending)
}

// advanceTo moves the transactions that begin at or before offset from pending to aborted.
func (c *cleanedTxns) advanceTo(offset int64) {
	n := 0
	for ; n < len(c.pending) && c.pending[n].FirstOffset <= offset; n++ {
		t := c.pending[n]
		if c.aborted == nil {
			c.aborted = map[int64]*abortedTxnState{}
		}
		if earlier := c.aborted[t.ProducerID]; earlier == nil || earlier.LastOffset < t.FirstOffset {
			c.aborted[t.ProducerID] = &abortedTxnState{AbortedTxn: t}
		}
	}
	c.pending = c.pending[n:]
}

// onDataBatch must be called for each data batch. It reports whether the batch belongs to an aborted transaction.
func (c *cleanedTxns) onDataBatch(h *batch.Header) bool {
	c.advanceTo(h.LastOffset())
	if !h.IsTransactional() {
		return false
	}
	if t := c.aborted[h.ProducerID]; t != nil && h.BaseOffset < t.LastOffset { // its marker may have been lost
		t.seen = true
		return true
	}
	if c.committed == nil {
		c.committed = map[int64]struct{}{}
	}
	c.committed[h.ProducerID] = struct{}{}
	return false
}

// onControlBatch must be called for each control batch. It reports whether the batch is no longer needed, because the
// batch has no records or is the marker of a transaction that has no batches left.
func (c *cleanedTxns) onControlBatch(h *batch.Header, b []byte) bool {
	c.advanceTo(h.LastOffset())
	if h.NumRecords == 0 {
		return true
	}
	m, ok := parseMarker(b)
	if !ok {
		return false // the control record isn't a transaction marker, so keep it
	}
	if m.abort {
		t := c.aborted[h.ProducerID]
		delete(c.aborted, h.ProducerID)
		if t == nil {
			return !c.keepAll
		}
		if t.seen || c.keepAll {
			c.kept = append(c.kept, t.AbortedTxn)
			return false
		}
		return true
	}
	_, had := c.committed[h.ProducerID]
	delete(c.committed, h.ProducerID)
	return !had && !c.keepAll
}
