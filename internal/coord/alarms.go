package coord

import (
	"sync"
	"time"
)

// Alarms is a set of scheduled callbacks, which Close can run early. The zero value is ready to use.
type Alarms struct {
	mu     sync.Mutex
	closed bool
	calls  map[*Alarm]func(closed bool)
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
		a.calls = map[*Alarm]func(closed bool){}
	}
	alarm := new(Alarm)
	*alarm = h.AfterReal(d, func() {
		a.mu.Lock()
		_, left := a.calls[alarm]
		delete(a.calls, alarm)
		a.mu.Unlock()
		if left {
			f(false)
		}
	})
	a.calls[alarm] = f
}

// Close runs all callbacks that have not fired yet.
func (a *Alarms) Close() {
	a.mu.Lock()
	a.closed = true
	calls := a.calls
	a.calls = nil
	a.mu.Unlock()
	for alarm, f := range calls {
		(*alarm).Stop()
		f(true)
	}
}
