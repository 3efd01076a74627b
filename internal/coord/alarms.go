package coord

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// Alarms is a set of scheduled callbacks, which Close can run early. The zero value is ready to use.
type Alarms struct {
	mu     sync.Mutex
	closed bool
	// calls holds the callbacks that have not fired yet, numbered in the order of their scheduling.
	calls map[uint64]scheduledCall
	next  uint64
}

type scheduledCall struct {
	alarm Alarm
	f     func(closed bool)
}

// After calls f exactly once, with no lock held: after d has elapsed on the system clock, or on Close if that comes
// first. The closed argument is true in the latter case.
func (a *Alarms) After(h Host, d time.Duration, f func(closed bool)) {
	a.mu.Lock()
	if a.closed {
		a.mu.Unlock()
		f(true)
		return
	}
	defer a.mu.Unlock()
	if a.calls == nil {
		a.calls = map[uint64]scheduledCall{}
	}
	n := a.next
	a.next++
	alarm := h.AfterReal(d, func() {
		a.mu.Lock()
		_, left := a.calls[n]
		delete(a.calls, n)
		a.mu.Unlock()
		if left {
			f(false)
		}
	})
	a.calls[n] = scheduledCall{alarm, f}
}

// Close runs all callbacks that have not fired yet. It keeps their order, so that a simulation's seed can be replayed.
func (a *Alarms) Close() {
	a.mu.Lock()
	a.closed = true
	calls := a.calls
	a.calls = nil
	a.mu.Unlock()
	for _, n := range slices.Sorted(maps.Keys(calls)) {
		calls[n].alarm.Stop()
		calls[n].f(true)
	}
}
