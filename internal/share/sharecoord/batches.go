package sharecoord

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"sort"
)

// Batch is a range of a partition's records that a share group treats alike.
type Batch struct {
	// First and Last are offsets. Last belongs to the batch.
	First, Last int64
	// State is 0 for available records, 2 for acknowledged and 4 for archived ones.
	State int8
	// Count is how often the records were delivered.
	Count int16
}

// alike compares the states of two batches. The greater one is the later: a record's delivery count never falls, and
// within a delivery the state only rises.
func alike(a, b Batch) int {
	return cmp.Or(cmp.Compare(a.Count, b.Count), cmp.Compare(a.State, b.State))
}

// combine adds newer batches to the batches of a share partition, and drops everything below start (-1: nothing). Where
// batches overlap, the later one counts. The result is in order, without overlaps, and adjacent batches with the same
// state are one batch (Kafka's PersisterStateBatchCombiner). known must have that form, newer may have any. known's
// memory is reused.
//
// The result doesn't depend on the order in which batches arrive, and adding one twice changes nothing. So a write may
// be repeated when it is unclear whether it arrived.
func combine(known, newer []Batch, start int64) []Batch {
	gone := 0
	for gone < len(known) && known[gone].Last < start {
		gone++
	}
	known = slices.Delete(known, 0, gone)
	if len(known) > 0 {
		known[0].First = max(known[0].First, start)
	}
	added := make([]Batch, 0, len(newer))
	first, last := int64(math.MaxInt64), int64(math.MinInt64)
	for _, b := range newer {
		if b.First = max(b.First, start); b.First <= b.Last {
			added = append(added, b)
			first, last = min(first, b.First), max(last, b.Last)
		}
	}
	if len(added) == 0 {
		return known
	}
	// Only batches that touch newer ones change.
	from := sort.Search(len(known), func(i int) bool { return known[i].Last >= first || known[i].Last == first-1 })
	to := from + sort.Search(len(known)-from, func(i int) bool {
		return known[from+i].First > last && known[from+i].First-1 != last
	})
	return slices.Replace(known, from, to, flatten(append(added, known[from:to]...))...)
}

// flatten turns overlapping batches into ones in order that don't overlap.
func flatten(batches []Batch) (flat []Batch) {
	slices.SortFunc(batches, func(a, b Batch) int { return cmp.Compare(a.First, b.First) })
	var open latestFirst // the batches that begin at or before at
	for at := batches[0].First; ; {
		for len(batches) > 0 && batches[0].First <= at {
			heap.Push(&open, batches[0])
			batches = batches[1:]
		}
		for len(open) > 0 && open[0].Last < at {
			heap.Pop(&open)
		}
		if len(open) == 0 {
			if len(batches) == 0 {
				return flat
			}
			at = batches[0].First
			continue
		}
		b := open[0]
		b.First = at
		if len(batches) > 0 {
			b.Last = min(b.Last, batches[0].First-1)
		}
		if n := len(flat); n > 0 && flat[n-1].Last == b.First-1 && alike(flat[n-1], b) == 0 {
			flat[n-1].Last = b.Last
		} else {
			flat = append(flat, b)
		}
		if b.Last == math.MaxInt64 {
			return flat
		}
		at = b.Last + 1
	}
}

// latestFirst is a heap whose first batch is the latest.
type latestFirst []Batch

func (h latestFirst) Len() int           { return len(h) }
func (h latestFirst) Less(i, j int) bool { return alike(h[i], h[j]) > 0 }
func (h latestFirst) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *latestFirst) Push(x any)        { *h = append(*h, x.(Batch)) }

func (h *latestFirst) Pop() any {
	last := len(*h) - 1
	b := (*h)[last]
	*h = (*h)[:last]
	return b
}
