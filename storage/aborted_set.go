package storage

import (
	"sort"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// AbortedSet holds aborted transactions by producer ID, in offset order. One producer's transactions don't overlap.
type AbortedSet map[int64][]AbortedTxn

// NewAbortedSet returns the set of the transactions that a read has listed.
func NewAbortedSet(aborted []AbortedTxn) AbortedSet {
	if len(aborted) == 0 {
		return nil
	}
	set := AbortedSet{}
	for _, t := range aborted {
		set[t.ProducerID] = append(set[t.ProducerID], t)
	}
	return set
}

// Contains reports whether a batch belongs to one of the transactions, and isn't its marker.
func (s AbortedSet) Contains(h *batch.Header) bool {
	if s == nil || !h.IsTransactional() || h.IsControl() {
		return false
	}
	of := s[h.ProducerID]
	i := sort.Search(len(of), func(i int) bool { return of[i].LastOffset >= h.BaseOffset })
	return i < len(of) && of[i].FirstOffset <= h.BaseOffset
}

// MayHaveRecordIn reports whether r has a record of one of the transactions, or is unreadable.
func (s AbortedSet) MayHaveRecordIn(r Records) bool {
	w := newWalker(vfs.ChunkList(r.Chunks), 0, r.Bytes)
	defer w.close()
	for w.next() {
		if s.Contains(&w.header) && !w.hasNoRecordFrom(w.header.BaseOffset) {
			return true
		}
	}
	return w.err != nil
}
