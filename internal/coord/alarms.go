package coord

import (
	"sync"
	"time"
)

// Alarms are functions that are called later. The zero value is ready for use.
type Alarms struct {
	mu     sync.Mutex
	closed bool
	calls  map[*Alarm]func(closed bool)
}

// After calls f exactly once, with no lock held: after d in real time, or when Close is called. closed reports which.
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

// Close calls the functions that are left.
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
