package share

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Acknowledgement types, with Kafka's numbers.
const (
	Gap     int8 = 0 // there is no record at the offset
	Accept  int8 = 1
	Release int8 = 2
	Reject  int8 = 3
	Renew   int8 = 4 // prolongs the lock (KIP-1222)
)

// Acknowledgement is a member's outcome for the records from First to Last. Types has one element for all of them, or
// one for each.
type Acknowledgement struct {
	First, Last int64
	Types       []int8
}

func (a *Acknowledgement) kind(offset int64) int8 {
	if len(a.Types) == 1 {
		return a.Types[0]
	}
	return a.Types[offset-a.First]
}

// sameKind returns the last offset from offset on, up to last, with the same type.
func (a *Acknowledgement) sameKind(offset, last int64) int64 {
	if len(a.Types) == 1 {
		return last
	}
	kind := a.kind(offset)
	for offset < last && a.kind(offset+1) == kind {
		offset++
	}
	return offset
}

// acknowledge takes a member's acknowledgements, which are in order. Either all are taken or none (SHARE-15). It
// returns whether there is anything to be stored. Errors: INVALID_REQUEST for records that were never acquired,
// INVALID_RECORD_STATE for those that the member doesn't hold (SHARE-14). Records before the start offset are finished,
// which is no error.
func (p *Partition) acknowledge(member string, acks []Acknowledgement, now time.Duration, rules *Rules) (save bool,
	err *kerr.Error) {
	before := int64(-1)
	for i := range acks {
		a := &acks[i]
		if a.Last < p.start {
			continue
		}
		if a.First <= before {
			return false, kerr.InvalidRecordState
		}
		if err := p.check(member, a, rules); err != nil {
			return false, err
		}
		before = a.Last
	}
	for i := range acks {
		a := &acks[i]
		if a.Last < p.start {
			continue
		}
		p.rewrite(max(a.First, p.start), a.Last, func(r run, add func(run)) {
			for end := r.last; r.first <= end; r.first = r.last + 1 {
				r.last = a.sameKind(r.first, end)
				done := r
				if kind := a.kind(r.first); kind == Renew {
					done.deadline = now + rules.LockDuration
				} else {
					done.next, save = rules.acknowledged(kind, r.deliveries), true
					done.rejected = done.next == Archiving && kind == Reject
				}
				add(done)
			}
		})
	}
	return save, nil
}

// check reports whether the member holds all the records.
func (p *Partition) check(member string, a *Acknowledgement, rules *Rules) *kerr.Error {
	if a.Last >= p.end {
		if len(p.runs) == 0 {
			return kerr.InvalidRecordState
		}
		return kerr.InvalidRequest
	}
	for i := p.find(max(a.First, p.start)); i < len(p.runs) && p.runs[i].first <= a.Last; i++ {
		if r := &p.runs[i]; r.state != Acquired || !r.idle() || r.member != member {
			return kerr.InvalidRecordState
		}
	}
	if !rules.Renewals {
		for _, t := range a.Types {
			if t == Renew {
				return kerr.InvalidRecordState
			}
		}
	}
	return nil
}

// acknowledged is what becomes of a record.
func (r *Rules) acknowledged(kind int8, deliveries int16) State {
	switch kind {
	case Accept:
		return Acknowledged
	case Release:
		return r.released(deliveries)
	case Reject:
		return r.giveUp()
	default:
		return Archived
	}
}

// releaseAll releases the records that a member holds. It returns whether there are any.
func (p *Partition) releaseAll(member string, rules *Rules) (save bool) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && r.idle() && r.member == member {
			r.next, save = rules.released(r.deliveries), true
		}
	}
	return save
}

// write is what the share coordinator has to store.
type write struct {
	Start int64
	// Complete is how many records from Start on are finished, or will be once this is stored (KIP-1226).
	Complete int32
	Ranges   []Stored
}

// takeWrite returns what changed since the last call; ok is false if that is nothing. saved has to be called before the
// next call.
func (p *Partition) takeWrite() (w write, ok bool) {
	w.Start = p.start
	complete := int64(0)
	for i := range p.runs {
		r := &p.runs[i]
		state := r.state
		if !r.idle() {
			state, r.writing = r.next, true
		}
		if state.finished() {
			complete += r.last - r.first + 1
		}
		if r.idle() && !r.unsaved {
			continue
		}
		if n := len(w.Ranges); n > 0 && w.Ranges[n-1].Last+1 == r.first && w.Ranges[n-1].State == state &&
			w.Ranges[n-1].Deliveries == r.deliveries {
			w.Ranges[n-1].Last = r.last
		} else {
			w.Ranges = append(w.Ranges, Stored{r.first, r.last, state, r.deliveries})
		}
		r.unsaved = false
	}
	w.Complete = int32(min(complete, 1<<31-1))
	return w, len(w.Ranges) > 0
}

// saved reports whether the last write was stored. If it wasn't, its records are as they were before they were
// acknowledged. It returns whether records have become available, or may now be acquired because the start offset
// moved.
func (p *Partition) saved(ok bool) (more bool) {
	first, last := int64(-1), int64(-1)
	for i := range p.runs {
		if r := &p.runs[i]; r.writing {
			if first < 0 {
				first = r.first
			}
			last = r.last
		}
	}
	if first >= 0 {
		p.rewrite(first, last, func(r run, add func(run)) {
			if r.writing {
				switch {
				case ok:
					r.become(r.next)
					more = more || r.state == Available
				case r.state != Acquired: // it is buried, or its last lock has ended: the next write has it again
					r.writing = false
				default:
					r.next, r.writing, r.rejected = unchanged, false, false
				}
			}
			add(r)
		})
	}
	p.mayHave = p.mayHave || more
	start := p.start
	p.advance()
	return more || p.start != start
}
