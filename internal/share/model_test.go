package share

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// modelRecord is the model's state of one record.
type modelRecord struct {
	state      State
	next       State
	writing    bool
	unsaved    bool
	deliveries int16
	member     string
	deadline   time.Duration
}

// model is a share partition with one entry for each record.
type model struct {
	start, end int64
	records    map[int64]*modelRecord
}

func (m *model) advance() {
	for m.start < m.end && m.records[m.start].state.isComplete() && m.records[m.start].next == unchanged {
		delete(m.records, m.start)
		m.start++
	}
}

// compare checks that the partition and the model agree on every record.
func (m *model) compare(p *Partition) error {
	if p.start != m.start || p.end != m.end {
		return fmt.Errorf("covers %d to %d, want %d to %d", p.start, p.end, m.start, m.end)
	}
	at := p.start
	for i, r := range p.runs {
		if r.first != at || r.last < r.first {
			return fmt.Errorf("run %d covers %d to %d after %d", i, r.first, r.last, at)
		}
		for ; at <= r.last; at++ {
			want := *m.records[at]
			got := modelRecord{r.state, r.next, r.writing, r.unsaved, r.deliveries, r.member, r.deadline}
			if want.state.isComplete() && want.next == unchanged {
				want.deliveries, got.deliveries = 0, 0 // no longer needed
			}
			if got != want {
				return fmt.Errorf("record %d is %+v, want %+v", at, got, want)
			}
			if r.available() && !p.mayHaveAvailable {
				return fmt.Errorf("record %d is available, but won't be looked for", at)
			}
		}
	}
	if at != p.end {
		return fmt.Errorf("runs end at %d, want %d", at, p.end)
	}
	return nil
}

// TestPartitionMatchesModel applies random operations to a partition and to a model with one entry per record
// (SHARE-04, SHARE-05, SHARE-07, SHARE-14, SHARE-15, SHARE-20).
func TestPartitionMatchesModel(t *testing.T) {
	for seed := range uint64(100) {
		if err := playAgainstModel(rand.New(rand.NewPCG(seed, 1))); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func playAgainstModel(rng *rand.Rand) error {
	p, err := New(0, nil)
	if err != nil {
		return err
	}
	m := &model{records: map[int64]*modelRecord{}}
	rules := &Rules{LockDuration: 50, DeliveryLimit: int16(2 + rng.IntN(5)), MaxInFlight: 60, Renewals: true}
	members := []string{"a", "b", "c"}
	batchOf := int64(1 + rng.IntN(9))
	now, written := time.Duration(1), false
	for step := range 400 {
		member := members[rng.IntN(len(members))]
		what := ""
		switch rng.IntN(8) {
		case 0, 1, 2:
			what = "acquire"
			limit, exact := int64(1+rng.IntN(20)), rng.IntN(2) == 0
			offset, upTo, ok := p.Next(limit, rules)
			if !ok {
				break
			}
			var batches []Batch
			for first := offset - offset%batchOf; first <= upTo; first += batchOf {
				batches = append(batches, Batch{First: first, Last: first + batchOf - 1})
			}
			got := p.acquire(Acquisition{Member: member, Now: now, Rules: rules, MaxRecords: limit, Exact: exact,
				BatchSize: 5, Offset: offset, Batches: batches})
			if err := m.acquire(got, member, now, rules, limit, exact, offset, batchOf, p.end); err != nil {
				return fmt.Errorf("step %d: acquire: %w", step, err)
			}
		case 3, 4:
			what = "acknowledge"
			if m.end == m.start {
				break
			}
			a := Acknowledgement{First: m.start + rng.Int64N(m.end-m.start)}
			a.Last = min(m.end-1, a.First+rng.Int64N(8))
			for range a.Last - a.First + 1 {
				a.Types = append(a.Types, int8(rng.IntN(5)))
			}
			_, refused := p.acknowledge(member, []Acknowledgement{a}, now, rules)
			if holds := m.holds(member, a); holds != (refused == nil) {
				return fmt.Errorf("step %d: acknowledge %+v: refused: %v, but the member holds them: %v", step, a,
					refused != nil, holds)
			} else if holds {
				m.acknowledge(a, now, rules)
			}
		case 5:
			if !written {
				what = "write"
				var w stateWrite
				if w, written = p.takeWrite(); written {
					m.write(w)
				}
				break
			}
			what, written = "saved", false
			ok := rng.IntN(4) > 0
			p.onWriteDone(ok)
			m.saved(ok)
		case 6:
			what = "expire"
			now += time.Duration(rng.IntN(40))
			p.expire(now, rules)
			m.expire(now, rules)
		case 7:
			switch rng.IntN(4) {
			case 0:
				what = "log start"
				to := m.start + rng.Int64N(10)
				p.advanceLogStart(to)
				m.logStartsAt(to)
			case 1:
				what = "release all"
				p.releaseAll(member, rules)
				for _, r := range m.records {
					if r.state == Acquired && r.next == unchanged && r.member == member {
						r.next = rules.stateAfterRelease(r.deliveries)
					}
				}
			}
		}
		if err := m.compare(p); err != nil {
			return fmt.Errorf("step %d: after %s: %w", step, what, err)
		}
	}
	return nil
}

// acquire checks and records what a member acquired.
func (m *model) acquire(got []Delivery, member string, now time.Duration, rules *Rules, limit int64, exact bool,
	offset, batchOf, end int64) error {
	if len(got) == 0 || got[0].First != offset {
		return fmt.Errorf("%v doesn't begin with the next record, %d", got, offset)
	}
	for ; m.end < end; m.end++ {
		m.records[m.end] = &modelRecord{next: unchanged}
	}
	at, count := m.start, int64(0)
	for _, d := range got {
		if d.First < at || d.Last < d.First {
			return fmt.Errorf("%v isn't in order", got)
		}
		for at = d.First; at <= d.Last; at++ {
			r := m.records[at]
			if r == nil || r.state != Available || r.next != unchanged || d.Deliveries != r.deliveries+1 {
				return fmt.Errorf("%v has record %d, which is %+v", got, at, r)
			}
			if r.deliveries >= rules.DeliveryLimit {
				return fmt.Errorf("%v has record %d, which was delivered %d times", got, at, r.deliveries)
			}
			if rules.DeliveryLimit > 2 && d.Deliveries == rules.DeliveryLimit && (len(got) > 1 || d.First != d.Last) {
				return fmt.Errorf("%v has others with record %d on its last delivery", got, at)
			}
			*r = modelRecord{Acquired, unchanged, false, false, d.Deliveries, member, now + rules.LockDuration}
			count++
		}
	}
	if exact && count > limit {
		return fmt.Errorf("%v has %d records, not %d", got, count, limit)
	}
	if m.end-m.start > rules.MaxInFlight+batchOf {
		return fmt.Errorf("%d records are in flight", m.end-m.start)
	}
	m.advance()
	return nil
}

func (m *model) holds(member string, a Acknowledgement) bool {
	for o := a.First; o <= a.Last; o++ {
		if r := m.records[o]; r.state != Acquired || r.next != unchanged || r.member != member {
			return false
		}
	}
	return true
}

func (m *model) acknowledge(a Acknowledgement, now time.Duration, rules *Rules) {
	for i, t := range a.Types {
		r := m.records[a.First+int64(i)]
		switch t {
		case Renew:
			r.deadline = now + rules.LockDuration
		case Accept:
			r.next = Acknowledged
		case Release:
			r.next = rules.stateAfterRelease(r.deliveries)
		default:
			r.next = Archived
		}
	}
}

func (m *model) write(w stateWrite) {
	for _, s := range w.Ranges {
		for o := s.First; o <= s.Last; o++ {
			r := m.records[o]
			r.unsaved, r.writing = false, r.next != unchanged
		}
	}
}

func (m *model) saved(ok bool) {
	for _, r := range m.records {
		if !r.writing {
			continue
		}
		switch r.writing = false; {
		case ok:
			*r = modelRecord{state: r.next, deliveries: r.deliveries, next: unchanged}
		case r.state == Acquired:
			r.next = unchanged
		}
	}
	m.advance()
}

func (m *model) expire(now time.Duration, rules *Rules) {
	for _, r := range m.records {
		if r.state == Acquired && r.next == unchanged && r.deadline <= now {
			*r = modelRecord{state: rules.stateAfterRelease(r.deliveries), deliveries: r.deliveries, next: unchanged}
			if r.state == Available {
				r.unsaved = true
			} else {
				r.next = r.state // has to be stored before the start offset passes it
			}
		}
	}
}

func (m *model) logStartsAt(offset int64) {
	if offset <= m.start {
		return
	}
	for ; m.start < offset; m.start++ {
		delete(m.records, m.start)
	}
	m.end = max(m.end, m.start)
	m.advance()
}
