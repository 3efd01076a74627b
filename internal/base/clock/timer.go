package clock

import (
	"time"

	"github.com/kbroker/kbroker/internal/base/timeheap"
)

// Timer calls a function once.
type Timer struct {
	c  *Clock
	f  func()
	in *timerHeap
	// at is the time at which the timer fires, in the clock's monotonic time.
	at    time.Duration
	entry timeheap.Entry[*Timer]
	// rounds is the periodic task that the timer belongs to, or nil for an ordinary timer.
	rounds *Rounds
}

// AfterFunc calls f after d, in another goroutine. f must not block except on locks, because an advance waits for it to
// return.
func (c *Clock) AfterFunc(d time.Duration, f func()) *Timer {
	t := &Timer{c: c, f: f, in: &c.timers}
	t.Reset(d)
	return t
}

// Stop prevents the call. It returns false if the call has already started or the timer was stopped.
func (t *Timer) Stop() bool {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	was := t.entry.Queued()
	t.c.remove(t)
	t.c.arm()
	return was
}

// Reset reschedules the call to d from now. It reports whether the timer was active.
func (t *Timer) Reset(d time.Duration) bool {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	was := t.entry.Queued()
	t.c.remove(t)
	t.c.seq++
	t.at, t.entry.Order = t.c.Elapsed()+max(d, 0), t.c.seq
	if t.rounds != nil {
		t.c.changes++
	}
	t.c.put(t)
	t.c.arm()
	return was
}

// put adds a timer to its heap. The caller holds mu.
func (c *Clock) put(t *Timer) {
	t.entry.At, t.entry.Value = int64(t.at), t
	t.in.Put(&t.entry)
}

// deadline returns the time at which the timer fires or fired.
func (t *Timer) deadline() time.Duration {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	return t.at
}

// remove removes a timer from its heap, if it is there. The caller holds mu.
func (c *Clock) remove(t *Timer) { t.in.Remove(&t.entry) }

// earliest returns the timer that fires next, or nil. The caller holds mu.
func (c *Clock) earliest() *Timer {
	switch {
	case len(c.timers) == 0 && len(c.rounds) == 0:
		return nil
	case len(c.timers) == 0:
		return c.rounds[0].Value
	case len(c.rounds) == 0 || c.timers[0].Before(c.rounds[0]):
		return c.timers[0].Value
	default:
		return c.rounds[0].Value
	}
}

// arm sets the system timer for the earliest deadline. If that deadline has moved to a later time, the system timer is
// left unchanged, and fires once without effect. The caller holds mu.
func (c *Clock) arm() {
	t := c.earliest()
	s := c.shift.Load()
	stopped := s != nil && !s.stopped.IsZero()
	if t == nil || stopped {
		if c.alarmAt != 0 {
			c.alarm.Stop()
			c.alarmAt = 0
		}
		return
	}
	if c.alarmAt != 0 && c.alarmAt <= t.at {
		return
	}
	c.alarmAt = max(t.at, 1)
	wait := t.at - c.Elapsed()
	if c.alarm == nil {
		c.alarm = time.AfterFunc(wait, c.fireDue)
	} else {
		c.alarm.Reset(wait)
	}
}

// fireDue fires the timers that are due.
func (c *Clock) fireDue() {
	c.mu.Lock()
	c.alarmAt = 0
	var due []firing
	if s := c.shift.Load(); s == nil || s.stopped.IsZero() {
		now := c.Elapsed()
		for t := c.earliest(); t != nil && t.at <= now; t = c.earliest() {
			c.remove(t)
			due = append(due, firing{t, c.Hold()})
		}
	}
	c.arm()
	c.mu.Unlock()
	for i, f := range due {
		if i < len(due)-1 {
			go f.run()
		} else {
			f.run()
		}
	}
}

// firing is a timer whose function is about to be called. An advance waits for the function to return.
type firing struct {
	t    *Timer
	hold Hold
}

func (f firing) run() {
	if f.t.rounds != nil {
		f.t.rounds.begin(f.hold)
		return
	}
	defer f.hold.Release()
	f.t.f()
}

type timerHeap = timeheap.Heap[*Timer]
