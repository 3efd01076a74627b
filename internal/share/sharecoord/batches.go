package sharecoord

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"sort"
)

// Batch is a state batch: a range of a partition's records that have the same delivery state and delivery count.
type Batch struct {
	// First and Last are the inclusive offset bounds.
	First, Last int64
	// State is 0 for available records, 2 for acknowledged and 4 for archived ones.
	State int8
	// Count is the delivery count.
	Count int16
}

// compareState compares the states of two batches. It compares the delivery count first, and then the state's numeric
// value. The greater batch is the more recent one, because a record's delivery count never decreases, and within one
// delivery attempt its state value only increases.
func compareState(a, b Batch) int {
	return cmp.Or(cmp.Compare(a.Count, b.Count), cmp.Compare(a.State, b.State))
}

// combine merges newer batches into the known batches of a share partition, and drops all offsets below start. If start
// is -1, nothing is dropped. Where batches overlap, the more recent state wins. The result is sorted and has no
// overlaps, and adjacent batches with the same state are merged (Kafka's PersisterStateBatchCombiner). The known
// batches must already have that form, and their memory is reused. The newer batches may be in any order and may
// overlap.
//
// The operation is commutative and idempotent, so a write can safely be retried if its outcome is unknown.
func combine(known, newer []Batch, start int64) []Batch {
	obsolete := 0
	for obsolete < len(known) && known[obsolete].Last < start {
		obsolete++
	}
	known = slices.Delete(known, 0, obsolete)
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
	// Only batches that overlap or adjoin the newer ones can change.
	from := sort.Search(len(known), func(i int) bool { return known[i].Last >= first || known[i].Last == first-1 })
	to := from + sort.Search(len(known)-from, func(i int) bool {
		return known[from+i].First > last && known[from+i].First-1 != last
	})
	return slices.Replace(known, from, to, flatten(append(added, known[from:to]...))...)
}

// flatten converts overlapping batches to sorted, non-overlapping ones.
func flatten(batches []Batch) (flat []Batch) {
	slices.SortFunc(batches, func(a, b Batch) int { return cmp.Compare(a.First, b.First) })
	var open latestFirst // the batches that start at or before the current offset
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
		if n := len(flat); n > 0 && flat[n-1].Last == b.First-1 && compareState(flat[n-1], b) == 0 {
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

// latestFirst is a heap with the most recent state on top.
type latestFirst []Batch

func (h latestFirst) Len() int           { return len(h) }
func (h latestFirst) Less(i, j int) bool { return compareState(h[i], h[j]) > 0 }
func (h latestFirst) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *latestFirst) Push(x any)        { *h = append(*h, x.(Batch)) }

func (h *latestFirst) Pop() any {
	last := len(*h) - 1
	b := (*h)[last]
	*h = (*h)[:last]
	return b
}
