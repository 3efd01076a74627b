package share

import (
	"math"
	"slices"
	"time"
)

// Batch is the range of offsets of a record batch in the log.
type Batch struct {
	First, Last int64
	// Aborted is set if the batch belongs to an aborted transaction and the group uses read_committed.
	Aborted bool
	// Empty is set if compaction has removed all records of the batch, or if it is a marker in a compacted segment.
	Empty bool
}

// Acquisition is a request to acquire records for a member.
type Acquisition struct {
	Member string
	Now    time.Duration
	Rules  *Rules
	// MaxRecords is the number of records to acquire. It may be exceeded in order to acquire whole batches, unless Exact
	// is set (KIP-1206).
	MaxRecords int64
	Exact      bool
	// BatchSize is the preferred number of records in an acquisition unit. An acquisition unit is a range of records that
	// are first acquired together, and are later redelivered together.
	BatchSize int64
	// Offset is the offset that Partition.Next returned.
	Offset int64
	// Batches are the log's batches from Offset on, at least up to the last offset that Partition.Next returned.
	Batches []Batch
}

// Delivery is a range of records that a member acquired.
type Delivery struct {
	First, Last int64
	Deliveries  int16
}

// acquirer holds the state of an Acquisition while it is being executed.
type acquirer struct {
	*Acquisition
	p *Partition
	// modified are the ranges of records whose state this acquisition changes, in offset order. If only part of a batch is
	// acquired because Exact is set, they also include the part that remains available.
	modified []run
	// deliveries are the ranges that the member acquires.
	deliveries []Delivery
	count      int64 // number of records in deliveries
}

// acquire acquires records for a member, starting with previously released ones, and returns them in offset order
// (rules SHARE-05, SHARE-16 in kafka-rules.md). As their delivery count rises, fewer records are delivered at a time,
// and on the last attempt each record is delivered alone. This keeps a poison record from making other records fail
// too.
func (p *Partition) acquire(a Acquisition) []Delivery {
	n := len(a.Batches)
	if a.MaxRecords <= 0 || n == 0 || a.Batches[n-1].Last < p.start {
		return nil
	}
	limit, last := min(a.MaxRecords, a.Rules.MaxInFlight-(p.end-p.start)), a.Batches[n-1].Last
	if limit <= 0 { // the in-flight limit is reached, so records can only be redelivered
		if a.Offset >= p.end {
			return nil
		}
		limit, last = min(a.MaxRecords, p.end-a.Offset), min(last, p.end-1)
	}
	from := max(a.Batches[0].First, p.start)
	p.archiveMissing(a.Offset, from)
	w := acquirer{Acquisition: &a, p: p}
	if w.reacquire(from, last, limit) && w.count < limit && last >= p.end {
		first := max(from, p.end)
		if len(p.runs) == 0 {
			p.start, p.end = first, first
		}
		p.fill(first, Archived) // the log has no records in this range
		w.acquireNew(first, last, limit-w.count)
	}
	p.replaceRuns(w.modified)
	w.dropAborted()
	w.dropIfEmpty()
	p.advance()
	return w.deliveries
}

// archiveMissing archives the available records in the offset range [from, to). It is called for offsets that log
// compaction has removed.
func (p *Partition) archiveMissing(from, to int64) {
	from, to = max(from, p.start), min(to, p.end)
	if from >= to {
		return
	}
	p.rewrite(from, to-1, func(r run, add func(run)) {
		if r.available() {
			r.setState(Archived)
		}
		add(r)
	})
}

// reacquire acquires records that have been delivered before. It returns false if it has reached records whose delivery
// is throttled (see throttledFrom). Those are never delivered together with other records, so the acquisition ends
// there.
func (w *acquirer) reacquire(from, last, limit int64) bool {
	p := w.p
	if from >= p.end {
		return true
	}
	for i := p.find(from); i < len(p.runs) && p.runs[i].first <= last && w.count < limit; {
		r := p.runs[i]
		switch {
		case !r.available() || r.last < from:
			i++
		case r.unitSize == 0: // these records have never been acquired
			w.acquireNew(max(r.first, from), min(r.last, last), limit-w.count)
			i++
		default:
			j, most := p.acquisitionUnit(i, from, last)
			throttled := most >= w.Rules.throttledFrom()
			if throttled && w.count > 0 {
				return false
			}
			got := w.acquireUnit(i, j, from, last, limit-w.count)
			if throttled && got > 0 {
				return false
			}
			i = j
		}
	}
	return true
}

// acquisitionUnit finds the runs that were originally acquired together with run i. It returns the index after the
// last of those runs, and the highest delivery count among their available records within the given offset range.
func (p *Partition) acquisitionUnit(i int, from, last int64) (end int, limit int16) {
	for end = i; end < len(p.runs); end++ {
		r := &p.runs[end]
		if !r.state.isComplete() && r.unitFirst != p.runs[i].unitFirst {
			break
		}
		if r.available() && r.last >= from && r.first <= last {
			limit = max(limit, r.deliveries)
		}
	}
	return end, limit
}

// throttledFrom returns the delivery count at which throttling starts. From then on, each attempt halves the number of
// records that are delivered together.
func (r *Rules) throttledFrom() int16 {
	if r.Unthrottled {
		return math.MaxInt16
	}
	return max(2, (r.DeliveryLimit+1)/2)
}

// acquireUnit acquires the available records of p.runs[i:j], which were originally acquired together.
func (w *acquirer) acquireUnit(i, j int, from, last, limit int64) (got int64) {
	most := int64(-1) // limit on the acquired records if delivery is throttled
	rules := w.Rules
	begin := len(w.deliveries)
	for _, r := range w.p.runs[i:j] {
		if !r.available() || r.last < from || r.first > last {
			continue
		}

		first := max(r.first, from)
		n := min(r.last, last) - first + 1
		lastAttempt := !rules.Unthrottled && rules.DeliveryLimit > 2 && r.deliveries >= rules.DeliveryLimit-1
		if lastAttempt {
			if got > 0 {
				break
			}
			n = 1
		}
		if by := r.deliveries - rules.throttledFrom(); by >= 0 && most < 0 {
			most = max(1, int64(r.unitSize)>>(by+1))
		}
		if most >= 0 {
			n = min(n, most-got)
		}
		if w.Exact {
			n = min(n, limit-got)
		}
		if n <= 0 {
			break
		}

		r.first, r.last = first, first+n-1
		r.deliveries++
		w.modified = append(w.modified, w.locked(r))
		w.deliver(r.first, r.last, r.deliveries, begin)
		got += n
		if lastAttempt || got == most || (w.Exact && got == limit) {
			break
		}
	}
	return got
}

// deliver adds a range to the deliveries. It merges the range into the last delivery if possible, but never into one of
// w.deliveries[:begin].
func (w *acquirer) deliver(first, last int64, deliveries int16, begin int) {
	w.count += last - first + 1
	if n := len(w.deliveries); n > begin {
		if d := &w.deliveries[n-1]; d.Last+1 == first && d.Deliveries == deliveries {
			d.Last = last
			return
		}
	}
	w.deliveries = append(w.deliveries, Delivery{first, last, deliveries})
}

// locked returns a copy of the run that is in the Acquired state and locked by the member.
func (w *acquirer) locked(r run) run {
	r.state, r.next, r.unsaved, r.member = Acquired, unchanged, false, w.Member
	r.deadline = w.Now + w.Rules.LockDuration
	return r
}

// acquireNew acquires records in the offset range [first, last], which were never acquired before. If Exact is set, it
// stops after limit records. Otherwise it continues to the end of the batch in which it reaches the limit.
func (w *acquirer) acquireNew(first, last, limit int64) {
	if limit < last-first+1 {
		at := first + limit - 1
		last = min(last, w.endOfBatch(at))
	}
	begin := first
	if !w.Exact && last-first+1 > w.BatchSize {
		for _, b := range w.Batches {
			if b.First > last {
				break
			}
			if b.First > begin && b.First-begin >= w.BatchSize {
				w.acquireFirstTime(begin, b.First-1, b.First-1)
				begin = b.First
			}
		}
	}
	if w.Exact {
		w.acquireFirstTime(begin, last, min(last, begin+limit-1))
		return
	}
	w.acquireFirstTime(begin, last, last)
}

// acquireFirstTime acquires the records in the offset range [first, last], which were never acquired before. For
// redelivery, all records in [first, end] are treated as acquired together. Those in (last, end] remain available.
func (w *acquirer) acquireFirstTime(first, end, last int64) {
	r := run{first: first, last: last, next: unchanged, deliveries: 1, unitFirst: first, unitSize: size32(first, end)}
	w.modified = append(w.modified, w.locked(r))
	w.deliver(first, last, 1, len(w.deliveries))
	if last < end {
		r.first, r.last, r.deliveries = last+1, end, 0
		w.modified = append(w.modified, r)
		w.p.mayHaveAvailable = true
	}
}

// endOfBatch returns the last offset of the batch that contains offset, or offset if there is none.
func (w *acquirer) endOfBatch(offset int64) int64 {
	i, _ := slices.BinarySearchFunc(w.Batches, offset, func(b Batch, offset int64) int {
		if b.Last < offset {
			return -1
		}
		return 1
	})
	if i < len(w.Batches) && w.Batches[i].First <= offset {
		return w.Batches[i].Last
	}
	return offset
}

// replaceRuns replaces the affected runs with the modified ranges.
func (p *Partition) replaceRuns(taken []run) {
	n := 0
	for n < len(taken) && taken[n].first < p.end {
		n++
	}
	if n > 0 {
		old := taken[:n]
		p.rewrite(old[0].first, old[n-1].last, func(r run, add func(run)) {
			for len(old) > 0 && old[0].first <= r.last {
				if r.first < old[0].first {
					before := r
					before.last = old[0].first - 1
					add(before)
				}
				add(old[0])
				r.first = old[0].last + 1
				old = old[1:]
			}
			if r.first <= r.last {
				add(r)
			}
		})
	}
	for _, r := range taken[n:] {
		p.add(r)
	}
}

// dropAborted archives the acquired records that belong to aborted transactions, so that they aren't delivered
// (SHARE-09).
func (w *acquirer) dropAborted() {
	if !slices.ContainsFunc(w.Batches, func(b Batch) bool { return b.Aborted }) {
		return
	}
	var kept []Delivery
	batches := w.Batches
	for _, d := range w.deliveries {
		for len(batches) > 0 && batches[0].Last < d.First {
			batches = batches[1:]
		}
		for _, b := range batches {
			if b.First > d.Last {
				break
			}
			if !b.Aborted {
				continue
			}
			if b.First > d.First {
				kept = append(kept, Delivery{d.First, b.First - 1, d.Deliveries})
			}
			w.p.archive(max(b.First, d.First), min(b.Last, d.Last))
			d.First = b.Last + 1
		}
		if d.First <= d.Last {
			kept = append(kept, d)
		}
	}
	w.deliveries = kept
}

// dropIfEmpty archives the acquired offsets if all their batches are empty. librdkafka never acknowledges a response
// without messages, so they would hold back the start offset until their last lock has expired.
func (w *acquirer) dropIfEmpty() {
	if len(w.deliveries) == 0 || w.deliversRecords() {
		return
	}
	for _, d := range w.deliveries {
		w.p.archive(d.First, d.Last)
	}
	w.deliveries = nil
	w.p.progressUnsaved = true
}

// deliversRecords reports whether a delivery overlaps a batch that isn't empty.
func (w *acquirer) deliversRecords() bool {
	deliveries := w.deliveries
	for _, b := range w.Batches {
		for len(deliveries) > 0 && deliveries[0].Last < b.First {
			deliveries = deliveries[1:]
		}
		if !b.Empty && len(deliveries) > 0 && deliveries[0].First <= b.Last {
			return true
		}
	}
	return false
}

// archive archives the offset range [first, last], without waiting for the share coordinator.
func (p *Partition) archive(first, last int64) {
	p.rewrite(first, last, func(r run, add func(run)) {
		r.setState(Archived)
		add(r)
	})
}
