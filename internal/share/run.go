package share

import (
	"slices"
	"sort"
	"time"
)

// State is a record's delivery state, with the numbers that the share coordinator stores.
type State int8

// The states of a record.
const (
	Available    State = 0
	Acquired     State = 1
	Acknowledged State = 2
	// Archiving is a record that is being written to the dead-letter topic.
	Archiving State = 3
	Archived  State = 4

	unchanged State = -1
)

// finished reports whether nothing more happens to a record.
func (s State) finished() bool { return s == Acknowledged || s == Archived }

// run is a range of records that were treated alike.
type run struct {
	first, last int64
	state       State
	// next is the state that the records get once it is stored, or unchanged. It is the same as state for records whose
	// last lock has ended.
	next State
	// writing reports that the share coordinator is storing next.
	writing bool
	// unsaved reports that the share coordinator doesn't know yet that the records are available again.
	unsaved bool
	// rejected reports that a member has rejected the records; buried that they are being written to the dead-letter
	// topic.
	rejected, buried bool
	deliveries       int16
	// batch and size are the first offset and the number of the records that were first acquired together: they are
	// acquired again together. size is 0 if the records were never acquired.
	size  int32
	batch int64
	// member holds the records until deadline, while they are Acquired.
	member   string
	deadline time.Duration
}

// idle reports whether no change of state has to be stored first.
func (r *run) idle() bool { return r.next == unchanged }

func (r *run) available() bool { return r.state == Available && r.idle() }

// become gives the records a state that isn't Acquired.
func (r *run) become(s State) {
	r.state, r.next, r.writing, r.member, r.deadline = s, unchanged, false, "", 0
	if s != Archiving {
		r.rejected, r.buried = false, false
	}
	if s.finished() {
		r.deliveries, r.batch, r.size = 0, 0, 0
	}
}

// sameTreatment reports whether two runs differ only in their offsets.
func (r run) sameTreatment(o run) bool {
	r.first, r.last = o.first, o.last
	return r == o
}

// find returns the run that contains offset, which lies between start and end.
func (p *Partition) find(offset int64) int {
	return sort.Search(len(p.runs), func(i int) bool { return p.runs[i].first > offset }) - 1
}

// rewrite replaces the records from first to last, which lie between start and end. For each run of them it calls fn,
// which adds what the run becomes. It takes one pass, however many runs that are.
func (p *Partition) rewrite(first, last int64, fn func(r run, add func(run))) {
	i, j := max(p.find(first)-1, 0), min(p.find(last)+2, len(p.runs)) // with their neighbours, which may become alike
	changed := p.spare[:0]
	add := func(r run) {
		if n := len(changed); n > 0 && changed[n-1].sameTreatment(r) {
			changed[n-1].last = r.last
			return
		}
		changed = append(changed, r)
	}
	for _, r := range p.runs[i:j] {
		if r.last < first || r.first > last {
			add(r)
			continue
		}
		if r.first < first {
			before := r
			before.last = first - 1
			add(before)
			r.first = first
		}
		after := r
		r.last = min(r.last, last)
		fn(r, add)
		if after.last > last {
			after.first = last + 1
			add(after)
		}
	}
	p.runs = slices.Replace(p.runs, i, j, changed...)
	clear(changed) // of the members' names
	p.spare = changed[:0]
	if cap(changed) > maxSpareRuns {
		p.spare = nil
	}
}

// maxSpareRuns is how many runs a partition keeps capacity for between two changes.
const maxSpareRuns = 256

// advance moves the start offset over finished records. It stops at those that the share coordinator may not know to be
// finished: the next leader would deliver them again.
func (p *Partition) advance() {
	n := 0
	for n < len(p.runs) && p.runs[n].state.finished() && p.runs[n].idle() {
		n++
	}
	if n == 0 {
		return
	}
	p.start = p.runs[n-1].last + 1
	p.runs = slices.Delete(p.runs, 0, n)
}
