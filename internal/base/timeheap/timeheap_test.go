package timeheap

import (
	"math/rand/v2"
	"testing"
)

func TestHeap_stays_ordered_after_updates_and_removals(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var h Heap[int]
	entries, queued := make([]Entry[int], 200), map[*Entry[int]]bool{}
	for order := range uint64(5000) {
		e := &entries[rng.IntN(len(entries))]
		if rng.IntN(3) == 0 {
			if h.Remove(e) != queued[e] {
				t.Fatalf("Remove of an entry that is queued: %t", queued[e])
			}
			delete(queued, e)
			continue
		}
		e.At, e.Order, queued[e] = rng.Int64N(50), order, true
		h.Put(e)
	}
	last := &Entry[int]{At: -1}
	for e := h.First(); e != nil; last, e = e, h.First() {
		if !queued[e] || e.Before(last) {
			t.Fatalf("%+v comes after %+v", e, last)
		}
		delete(queued, e)
		h.Remove(e)
	}
	if len(queued) > 0 {
		t.Errorf("%d entries are lost", len(queued))
	}
}
