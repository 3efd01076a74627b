package share

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Acknowledgement types. The values match Kafka's.
const (
	Gap     int8 = 0 // there is no record at the offset
	Accept  int8 = 1
	Release int8 = 2
	Reject  int8 = 3
	Renew   int8 = 4 // extends the acquisition lock (KIP-1222)
)

// Acknowledgement is a member's acknowledgement of the records from First to Last. Types has either a single element
// that applies to all of them, or one element per record.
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

// sameKind returns the last offset of the run that starts at offset and has a single acknowledgement type. The result
// is at most last.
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

// acknowledge applies a member's acknowledgements, which must be in offset order. It applies either all of them or none
// (rule SHARE-15 in kafka-rules.md), and reports whether there are changes to persist. It fails with INVALID_REQUEST
// for records that were never acquired, and with INVALID_RECORD_STATE for records that the member doesn't hold
// (SHARE-14). Acknowledging records before the start offset is not an error.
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
		if err := p.checkHeldBy(member, a, rules); err != nil {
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
					done.next, save = rules.stateAfterAck(kind, r.deliveries), true
					done.rejected = done.next == Archiving && kind == Reject
				}
				add(done)
			}
		})
	}
	return save, nil
}

// checkHeldBy returns an error unless the member holds all of the records.
func (p *Partition) checkHeldBy(member string, a *Acknowledgement, rules *Rules) *kerr.Error {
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

// stateAfterAck returns the state that an acknowledgement moves a record to.
func (r *Rules) stateAfterAck(kind int8, deliveries int16) State {
	switch kind {
	case Accept:
		return Acknowledged
	case Release:
		return r.stateAfterRelease(deliveries)
	case Reject:
		return r.finalState()
	default:
		return Archived
	}
}

// releaseAll releases the records that a member holds, and reports whether there were any.
func (p *Partition) releaseAll(member string, rules *Rules) (save bool) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == Acquired && r.idle() && r.member == member {
			r.next, save = rules.stateAfterRelease(r.deliveries), true
		}
	}
	return save
}

// stateWrite is a state change to be persisted by the share coordinator.
type stateWrite struct {
	Start int64
	// Complete is the number of records at or after Start that will be acknowledged or archived once this write is
	// persisted (KIP-1226).
	Complete int32
	Ranges   []StateBatch
}

// takeWrite returns the changes since the last call; ok is false if there are none. The caller must pass the result of
// the write to onWriteDone before it calls takeWrite again.
func (p *Partition) takeWrite() (w stateWrite, ok bool) {
	w.Start = p.start
	complete := int64(0)
	for i := range p.runs {
		r := &p.runs[i]
		state := r.state
		if !r.idle() {
			state, r.writing = r.next, true
		}
		if state.isComplete() {
			complete += r.last - r.first + 1
		}
		if r.idle() && !r.unsaved {
			continue
		}
		if n := len(w.Ranges); n > 0 && w.Ranges[n-1].Last+1 == r.first && w.Ranges[n-1].State == state &&
			w.Ranges[n-1].Deliveries == r.deliveries {
			w.Ranges[n-1].Last = r.last
		} else {
			w.Ranges = append(w.Ranges, StateBatch{r.first, r.last, state, r.deliveries})
		}
		r.unsaved = false
	}
	w.Complete = int32(min(complete, 1<<31-1))
	p.progressWriting, p.progressUnsaved = p.progressUnsaved, false
	return w, len(w.Ranges) > 0 || p.progressWriting
}

// onWriteDone applies the result of the last write. If the write failed, its records are rolled back to their state
// before the acknowledgement. onWriteDone reports whether more records can now be acquired, either because some became
// available or because the start offset advanced.
func (p *Partition) onWriteDone(ok bool) (more bool) {
	if p.progressWriting && !ok {
		p.progressUnsaved = true
	}
	p.progressWriting = false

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
					r.setState(r.next)
					more = more || r.state == Available
				// These records can't be rolled back, because they were dead-lettered or the lock of their last delivery attempt
				// has expired. The next write retries their change.
				case r.state != Acquired:
					r.writing = false
				default:
					r.next, r.writing, r.rejected = unchanged, false, false
				}
			}
			add(r)
		})
	}
	p.mayHaveAvailable = p.mayHaveAvailable || more
	start := p.start
	p.advance()
	return more || p.start != start
}
