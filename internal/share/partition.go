package share

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
)

// Rules is a snapshot of the group configs that govern record delivery.
type Rules struct {
	// LockDuration is how long a member may hold a record (share.record.lock.duration.ms).
	LockDuration time.Duration
	// DeliveryLimit is the maximum number of delivery attempts for a record (share.delivery.count.limit).
	DeliveryLimit int16
	// MaxInFlight is the maximum number of in-flight records, which are those between the start offset and the last
	// acquired record (share.partition.max.record.locks).
	MaxInFlight int64
	// Renewals is set if members may renew their locks (share.renew.acknowledge.enable).
	Renewals bool
	// DeadLetters is set if rejected records go to a dead-letter topic.
	DeadLetters bool
	// Unthrottled is set if records stay together however often they were delivered, as in Kafka 4.1.
	Unthrottled bool
}

// finalState returns the next state of a record that will not be delivered again.
func (r *Rules) finalState() State {
	if r.DeadLetters {
		return Archiving
	}
	return Archived
}

// stateAfterRelease returns the next state of a record that is released, or whose lock expires.
func (r *Rules) stateAfterRelease(deliveries int16) State {
	if deliveries >= r.DeliveryLimit {
		return r.finalState()
	}
	return Available
}

// Partition is a share group's state for one partition: which member holds which records, and which records are
// complete. The caller must serialize all calls. Times may come from any monotonic clock.
type Partition struct {
	// runs cover the offsets from start to end, in order.
	runs       []run
	start, end int64
	// mayHaveAvailable is false only if none of the runs has available records.
	mayHaveAvailable bool
	spare            []run // buffer for rewrite
	// progressUnsaved is set if offsets were archived that no acknowledgement may follow. The group's lag includes them
	// until a write has stored the start offset and the number of complete records. progressWriting is set during it.
	progressUnsaved, progressWriting bool
}

// StateBatch is a range of records as the share coordinator stores it.
type StateBatch struct {
	First, Last int64
	State       State
	Deliveries  int16
}

var errInvalidState = errors.New("invalid stored share partition state")

// New builds a Partition from the share coordinator's persisted state. Records in the gaps between persisted ranges may
// have been delivered, but their outcome is unknown, so they become available with a delivery count of 0.
func New(start int64, stored []StateBatch) (*Partition, error) {
	p := &Partition{start: start, end: start}
	for _, s := range stored {
		overlapsPrevious := p.end > start && s.First < p.end
		switch {
		case s.Last < s.First || overlapsPrevious || s.Last == math.MaxInt64:
			return nil, fmt.Errorf("%w: offset range %d to %d is invalid or starts before offset %d", errInvalidState, s.First,
				s.Last, p.end)
		case s.State < Available || s.State > Archived || s.State == Acquired:
			return nil, fmt.Errorf("%w: unexpected delivery state %d", errInvalidState, s.State)
		case s.Last < start:
			continue
		}
		s.First = max(s.First, start)
		p.fill(s.First, Available)
		r := run{first: s.First, last: s.Last, state: s.State, next: unchanged, deliveries: s.Deliveries, unitFirst: s.First,
			unitSize: size32(s.First, s.Last)}
		if s.State.isComplete() {
			r.setState(s.State)
		}
		p.add(r)
	}
	p.mayHaveAvailable = len(p.runs) > 0
	p.advance()
	return p, nil
}

// add appends a run at the end.
func (p *Partition) add(r run) {
	if n := len(p.runs); n > 0 && p.runs[n-1].sameState(r) {
		p.runs[n-1].last = r.last
	} else {
		p.runs = append(p.runs, r)
	}
	p.end = r.last + 1
}

// fill appends a run in state s that reaches from p.end up to the given offset (exclusive). Its records count as never
// acquired.
func (p *Partition) fill(to int64, s State) {
	if to > p.end {
		p.add(run{first: p.end, last: to - 1, state: s, next: unchanged})
	}
}

func size32(first, last int64) int32 { return int32(min(last-first+1, math.MaxInt32)) }

// Start returns the share-partition start offset, before which all records are complete.
func (p *Partition) Start() int64 { return p.start }

// End returns the offset after the last record that was ever acquired.
func (p *Partition) End() int64 { return p.end }

// Next returns the offset from which to read in order to acquire up to limit records, and the last offset (inclusive)
// that the read needs to cover. ok is false if nothing can be acquired until some records are acknowledged.
func (p *Partition) Next(limit int64, rules *Rules) (offset, upTo int64, ok bool) {
	if limit <= 0 {
		return 0, 0, false
	}
	offset = -1
	if p.mayHaveAvailable {
		left := limit
		for i := range p.runs {
			r := &p.runs[i]
			if !r.available() {
				continue
			}
			if offset < 0 {
				offset = r.first
			}
			n := r.last - r.first + 1
			if n >= left { // records acquired together are redelivered together
				return offset, max(r.first+left-1, r.unitFirst+int64(r.unitSize)-1), true
			}
			left -= n
		}
		limit = left
	}
	if offset < 0 {
		p.mayHaveAvailable = false
		if p.end-p.start >= rules.MaxInFlight {
			return 0, 0, false
		}
		offset = p.end
	}
	if p.end > math.MaxInt64-limit {
		return offset, math.MaxInt64, true
	}
	return offset, p.end + limit - 1, true
}

// advanceLogStart drops records below the new log start offset (rule SHARE-20 in kafka-rules.md).
func (p *Partition) advanceLogStart(offset int64) {
	if offset <= p.start {
		return
	}
	if offset >= p.end {
		clear(p.runs)
		p.runs, p.start, p.end = p.runs[:0], offset, offset
		return
	}
	i := p.find(offset)
	p.runs = slices.Delete(p.runs, 0, i)
	p.runs[0].first, p.start = offset, offset
	p.advance()
}

// expire releases the records whose locks have expired. It reports whether there were any, and returns when the next
// lock expires, or 0 if there is none.
func (p *Partition) expire(now time.Duration, rules *Rules) (released bool, next time.Duration) {
	expired := func(r *run) bool { return r.state == Acquired && r.idle() && r.deadline <= now }
	first, last := int64(-1), int64(-1)
	for i := range p.runs {
		r := &p.runs[i]
		if expired(r) {
			if first < 0 {
				first = r.first
			}
			last = r.last
		} else if r.state == Acquired && r.idle() && (next == 0 || r.deadline < next) {
			next = r.deadline
		}
	}
	if first < 0 {
		return false, next
	}
	p.rewrite(first, last, func(r run, add func(run)) {
		if expired(&r) {
			deliveries := r.deliveries
			r.setState(rules.stateAfterRelease(deliveries))
			r.deliveries = deliveries
			if r.state == Available {
				r.unsaved = true
			} else {
				r.next = r.state // the start offset must not pass this run until its state is persisted
			}
		}
		add(r)
	})
	p.mayHaveAvailable = true
	return true, next
}
