// Package aborts tells which batches of a read_committed fetch are aborted. The response lists only where each aborted
// transaction starts. It ends at its producer's next marker.
package aborts

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type transaction = kmsg.FetchResponseTopicPartitionAbortedTransaction

// Tracker follows the batches of one partition of a response. The offsets that it is given must not decrease.
type Tracker struct {
	coming []transaction  // by first offset
	open   map[int64]bool // by producer ID
}

// In returns the Tracker for a partition of a response, which it doesn't change.
func In(p *kmsg.FetchResponseTopicPartition) Tracker {
	coming := slices.Clone(p.AbortedTransactions)
	slices.SortFunc(coming, func(a, b transaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return Tracker{coming: coming}
}

// IsAborted reports whether a producer's transactional batch, which ends at an offset, is aborted.
func (t *Tracker) IsAborted(producerID, lastOffset int64) bool {
	t.advance(lastOffset)
	return t.open[producerID]
}

// PassMarker must be called for each control batch.
func (t *Tracker) PassMarker(producerID, offset int64) {
	t.advance(offset)
	delete(t.open, producerID)
}

func (t *Tracker) advance(offset int64) {
	for ; len(t.coming) > 0 && t.coming[0].FirstOffset <= offset; t.coming = t.coming[1:] {
		if t.open == nil {
			t.open = map[int64]bool{}
		}
		t.open[t.coming[0].ProducerID] = true
	}
}
