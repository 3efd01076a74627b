package coord

import "github.com/kbroker/kbroker/internal/base/timeheap"

// Timer is one deadline of a state machine. Postponing a timer must be cheap, because every heartbeat does it. The heap
// entry therefore keeps its old deadline, and is reinserted with the new one only when the old one expires.
type Timer struct {
	at int64 // when the timer fires, in terms of Output.Now or Output.Real
	// entry is the timer's heap entry. The entry's time may be earlier than the timer's actual deadline, but never later.
	entry timeheap.Entry[*Timer]
	in    *timerHeap // the heap that contains, or last contained, the timer
	fire  func(out *Output)
}

type timerHeap = timeheap.Heap[*Timer]

// NewTimer returns a timer that isn't set.
func NewTimer(fire func(out *Output)) *Timer {
	t := &Timer{fire: fire}
	t.entry.Value = t
	return t
}

// Pending reports whether the timer is set and hasn't fired.
func (t *Timer) Pending() bool { return t != nil && t.entry.Queued() }

// Timers holds the deadlines of a state machine. Timers with the same deadline fire in the order in which they were
// set.
type Timers struct {
	deadlines timerHeap // ordered by Output.Now
	waits     timerHeap // ordered by Output.Real
	seq       uint64
}

// Set schedules x to fire when Output.Now reaches at, replacing any previous deadline.
func (t *Timers) Set(x *Timer, at int64) { t.set(&t.deadlines, x, at) }

// SetReal schedules x to fire when Output.Real reaches at, replacing any previous deadline.
func (t *Timers) SetReal(x *Timer, at int64) { t.set(&t.waits, x, at) }

func (t *Timers) set(h *timerHeap, x *Timer, at int64) {
	if x.in != h { // the timer is new, or changes to the other clock
		t.Cancel(x)
		x.in = h
	}

	// If a pending timer is postponed, its entry stays where it is, and fireDue moves it.
	x.at = at
	switch {
	case !x.Pending():
		t.seq++
		x.entry.At, x.entry.Order = at, t.seq
		h.Put(&x.entry)
	case at < x.entry.At:
		x.entry.At = at
		h.Put(&x.entry)
	}
}

// Cancel stops x, which may be nil or not set.
func (t *Timers) Cancel(x *Timer) {
	if x.Pending() {
		x.in.Remove(&x.entry)
	}
}

// Earliest returns a lower bound, in terms of Output.Now, for the next deadline. It returns false if no timer is set.
func (t *Timers) Earliest() (int64, bool) { return earliest(t.deadlines) }

// EarliestReal is like Earliest, in terms of Output.Real.
func (t *Timers) EarliestReal() (int64, bool) { return earliest(t.waits) }

func earliest(h timerHeap) (int64, bool) {
	if first := h.First(); first != nil {
		return first.At, true
	}
	return 0, false
}

// Tick fires the timers that have expired.
func (t *Timers) Tick(out *Output) {
	fireDue(&t.deadlines, out, out.Now)
	fireDue(&t.waits, out, out.Real)
}

func fireDue(h *timerHeap, out *Output, now int64) {
	for entry := h.First(); entry != nil && entry.At <= now; entry = h.First() {
		timer := entry.Value
		if timer.at > now { // the timer was postponed
			entry.At = timer.at
			h.Put(entry)
			continue
		}
		h.Remove(entry)
		timer.fire(out)
	}
}
