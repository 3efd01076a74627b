package control

import (
	"cmp"
	"container/heap"
	"slices"
)

// rank is a record's place in a search's result. Sorting by rank merges the partitions by timestamp, and keeps each
// partition in offset order.
type rank struct {
	// millis is the latest timestamp of the record, and of those found before it in its partition.
	millis    int64
	partition int32
	offset    int64
}

func (a rank) compare(b rank) int {
	return cmp.Or(cmp.Compare(a.millis, b.millis), cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
}

type rankedRecord struct {
	rank   rank
	record *Record
}

// searchResult keeps the first records of those found, within a limit and maxResponseBytes. Partitions are read one
// after the other, so a later one's records can displace those that are there.
type searchResult struct {
	limit int
	kept  lastFirst
	bytes int
	// cutoff is the rank of the first record that didn't fit, or nil. kept has all records before it.
	cutoff *rank
	// latestMillis holds the highest rank.millis of each partition.
	latestMillis map[int32]int64
}

func newSearchResult(limit int) *searchResult {
	return &searchResult{limit: limit, latestMillis: map[int32]int64{}}
}

// add offers a partition's next record. It reports whether later records of that partition may still fit.
func (s *searchResult) add(r *Record) (mayFit bool) {
	at := rank{r.Timestamp.UnixMilli(), r.Partition, r.Offset}
	if latest, known := s.latestMillis[r.Partition]; known {
		at.millis = max(at.millis, latest)
	}
	s.latestMillis[r.Partition] = at.millis
	if s.excludes(at) {
		return false
	}

	heap.Push(&s.kept, rankedRecord{at, r})
	s.bytes += r.size()
	for len(s.kept) > s.limit || s.bytes > maxResponseBytes {
		last := heap.Pop(&s.kept).(rankedRecord)
		s.bytes -= last.record.size()
		s.cutoff = &last.rank
	}
	isLastOfFullResult := len(s.kept) == s.limit && s.kept[0].rank == at
	return !s.excludes(at) && !isLastOfFullResult
}

func (s *searchResult) excludes(at rank) bool { return s.cutoff != nil && at.compare(*s.cutoff) >= 0 }

// isFull reports whether records may have been left out.
func (s *searchResult) isFull() bool { return s.cutoff != nil || len(s.kept) == s.limit }

// isTooLarge reports whether the first records, up to the limit, exceed maxResponseBytes.
func (s *searchResult) isTooLarge() bool { return s.cutoff != nil && len(s.kept) < s.limit }

// drop removes the records of a partition. The result must not be full.
func (s *searchResult) drop(partition int32) {
	delete(s.latestMillis, partition)
	s.kept = slices.DeleteFunc(s.kept, func(r rankedRecord) bool { return r.rank.partition == partition })
	heap.Init(&s.kept)
	s.bytes = 0
	for _, r := range s.kept {
		s.bytes += r.record.size()
	}
}

// records returns the records in order.
func (s *searchResult) records() []Record {
	sorted := slices.SortedFunc(slices.Values(s.kept), func(a, b rankedRecord) int { return a.rank.compare(b.rank) })
	all := make([]Record, len(sorted))
	for i, r := range sorted {
		all[i] = *r.record
	}
	return all
}

// size returns how much a record counts towards maxResponseBytes: the larger of its raw and its JSON size.
func (r *Record) size() int {
	n := max(len(r.Key), len(r.DecodedKey.document())) + max(len(r.Value), len(r.DecodedValue.document()))
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}

// lastFirst is a heap whose first element has the highest rank.
type lastFirst []rankedRecord

func (h *lastFirst) Len() int           { return len(*h) }
func (h *lastFirst) Less(i, j int) bool { return (*h)[i].rank.compare((*h)[j].rank) > 0 }
func (h *lastFirst) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *lastFirst) Push(r any)         { *h = append(*h, r.(rankedRecord)) }

func (h *lastFirst) Pop() any {
	n := len(*h) - 1
	last := (*h)[n]
	*h = slices.Delete(*h, n, n+1) // this also releases the record
	return last
}
