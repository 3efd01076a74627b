package share

import (
	"slices"
	"sort"
	"time"
)

// State is a record's delivery state. The values are those that the share coordinator persists.
type State int8

// The states of a record.
const (
	Available    State = 0
	Acquired     State = 1
	Acknowledged State = 2
	// Archiving is the state of a record that is being written to the dead-letter topic.
	Archiving State = 3
	Archived  State = 4

	unchanged State = -1
)

// isComplete reports whether the state is terminal.
func (s State) isComplete() bool { return s == Acknowledged || s == Archived }

// run is a range of consecutive records with the same state.
type run struct {
	first, last int64
	state       State
	// next is the pending state, which the records move to once the share coordinator has persisted it. If no change is
	// pending, the field holds the constant unchanged. If a lock expires on the last delivery attempt, the records change
	// state immediately, and both fields hold the new state until it is persisted.
	next State
	// writing is set while the share coordinator is persisting the change to the next state.
	writing bool
	// unsaved is set if the records have become available again, and that has not been persisted yet.
	unsaved bool
	// rejected is set if a member has rejected the records. deadLettering is set while they are being written to the
	// dead-letter topic.
	rejected, deadLettering bool
	deliveries              int16
	// unitFirst and unitSize are the first offset and the record count of the run's acquisition unit: the records that
	// were originally acquired together, and are therefore redelivered together. unitSize is 0 if the records were never
	// acquired.
	unitSize  int32
	unitFirst int64
	// While the records are Acquired, member is the member that holds their lock, and deadline is when the lock expires.
	member   string
	deadline time.Duration
}

// idle reports whether the run has no state transition waiting to be persisted.
func (r *run) idle() bool { return r.next == unchanged }

func (r *run) available() bool { return r.state == Available && r.idle() }

// setState moves the records to a state other than Acquired.
func (r *run) setState(s State) {
	r.state, r.next, r.writing, r.member, r.deadline = s, unchanged, false, "", 0
	if s != Archiving {
		r.rejected, r.deadLettering = false, false
	}
	if s.isComplete() {
		r.deliveries, r.unitFirst, r.unitSize = 0, 0, 0
	}
}

// sameState reports whether two runs differ only in their offsets.
func (r run) sameState(o run) bool {
	r.first, r.last = o.first, o.last
	return r == o
}

// find returns the index of the run that contains offset, which must lie within [p.start, p.end).
func (p *Partition) find(offset int64) int {
	return sort.Search(len(p.runs), func(i int) bool { return p.runs[i].first > offset }) - 1
}

// rewrite replaces the runs of the offset range [first, last], which must lie within [p.start, p.end). It calls fn for
// each run in that range, and fn passes the replacement runs to add. All runs are replaced in a single pass.
func (p *Partition) rewrite(first, last int64, fn func(r run, add func(run))) {
	i, j := max(p.find(first)-1, 0), min(p.find(last)+2, len(p.runs)) // include the neighbors, which may be merged
	changed := p.spare[:0]
	add := func(r run) {
		if n := len(changed); n > 0 && changed[n-1].sameState(r) {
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
	clear(changed) // drop the references to member IDs
	p.spare = changed[:0]
	if cap(changed) > maxSpareRuns {
		p.spare = nil
	}
}

// maxSpareRuns limits the capacity of the run buffer that a partition retains between changes.
const maxSpareRuns = 256

// advance moves the start offset past complete records. It stops at records whose completion may not be persisted yet,
// because after a failover the new leader would deliver those records again.
func (p *Partition) advance() {
	n := 0
	for n < len(p.runs) && p.runs[n].state.isComplete() && p.runs[n].idle() {
		n++
	}
	if n == 0 {
		return
	}
	p.start = p.runs[n-1].last + 1
	p.runs = slices.Delete(p.runs, 0, n)
}
