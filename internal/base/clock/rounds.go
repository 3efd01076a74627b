package clock

import (
	"sync"
	"time"
)

// Rounds is a periodic task, such as a scan for expired entries. Its goroutine receives from C, and calls Over at the
// end of each round.
type Rounds struct {
	// C has a value when a round is due.
	C <-chan struct{}

	c        chan struct{}
	timer    *Timer
	interval time.Duration
	due      func(wallMillis int64) bool

	mu      sync.Mutex
	stopped bool
	first   time.Duration // when the next round starts, unless an advance skips it
	hold    Hold          // until Over
	// wasIdle is true if the last round was due but had no work. An advance then does not repeat it immediately.
	wasIdle bool
}

// Rounds starts a periodic task. Its first round comes after first, and each further one interval after the end of the
// previous.
//
// An advance skips the rounds that have no work, and ends with a round for what has become due since the last one. due
// reports whether a round would have work at a wall-clock time. Once true, it must stay true until that work is done.
// It is called with no lock held. If due is nil, no round is skipped.
func (c *Clock) Rounds(first, interval time.Duration, due func(wallMillis int64) bool) *Rounds {
	r := &Rounds{c: make(chan struct{}, 1), interval: max(interval, time.Millisecond), due: due}
	r.C = r.c
	r.timer = &Timer{c: c, in: &c.rounds, rounds: r}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.begins(first)
	return r
}

// begins schedules the next round. The caller holds mu.
func (r *Rounds) begins(after time.Duration) {
	r.timer.Reset(after)
	r.first = r.timer.deadline()
}

func (r *Rounds) begin(h Hold) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped || r.hold != (Hold{}) { // the previous round is not over
		h.Release()
		return
	}
	r.hold = h
	r.c <- struct{}{} // does not block: Over has emptied it
}

// Begin starts a round that C has not announced. It does nothing during a round.
func (r *Rounds) Begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.stopped && r.hold == (Hold{}) {
		r.hold = r.timer.c.Hold()
		r.timer.Stop()
	}
}

// SetInterval changes the time between rounds, from the next Over on.
func (r *Rounds) SetInterval(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.interval = max(d, time.Millisecond)
}

// Over ends a round. worked is true if the round had work.
func (r *Rounds) Over(worked bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return
	}
	select {
	case <-r.c:
	default:
	}
	r.wasIdle = !worked
	r.begins(r.interval)
	r.hold.Release()
	r.hold = Hold{}
}

// Stop stops the task. An advance no longer waits for it.
func (r *Rounds) Stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return
	}
	r.stopped = true
	r.timer.Stop()
	r.hold.Release()
	r.hold = Hold{}
}

// next returns the time of the next round that has work. An advance ends with a round for what becomes due only then.
// If there is no work up to target, next returns the first round after target. wallMillis converts the clock's
// monotonic time to wall-clock time.
func (r *Rounds) next(now, target time.Duration, wallMillis func(time.Duration) int64) time.Duration {
	r.mu.Lock()
	at, interval, due, vain := r.first, r.interval, r.due, r.wasIdle
	r.mu.Unlock()
	if at < now {
		at += (now - at + interval - 1) / interval * interval
	}
	if due == nil {
		return at
	}
	after := at // the first round after target
	if at <= target {
		after += (target-at)/interval*interval + interval
	}
	if at-interval >= target || !due(wallMillis(target)) { // a round has ended at target already, or has nothing to do
		return after
	}
	if vain || at > target {
		return target
	}
	low, high := time.Duration(-1), (target-at)/interval+1 // nothing is due in round low, something is in round high
	for high-low > 1 {
		if middle := low + (high-low)/2; due(wallMillis(at + middle*interval)) {
			high = middle
		} else {
			low = middle
		}
	}
	return min(at+high*interval, target)
}
