package clock

import (
	"sync"
	"time"
)

// Rounds is work that is repeated, such as a search for what has expired. The goroutine that does it receives from C
// and calls Over when a round has ended.
type Rounds struct {
	// C has a value when a round is due.
	C <-chan struct{}

	c        chan struct{}
	timer    *Timer
	interval time.Duration
	due      func(wallMillis int64) bool

	mu      sync.Mutex
	stopped bool
	first   time.Duration // when the next round begins, unless an advance skips it
	hold    Hold          // until Over
	// vain says that the last round had nothing to do although it was due. An advance then doesn't repeat it at once.
	vain bool
}

// Rounds begins rounds: the first one after first, the next ones interval after the end of the last.
//
// An advance skips the rounds that have nothing to do, and ends with one for what has become due since the last. due
// says whether a round would have something to do at a time of day: once true, it must stay true until the work is
// done. It is called with no lock held. If due is nil, no round is skipped.
func (c *Clock) Rounds(first, interval time.Duration, due func(wallMillis int64) bool) *Rounds {
	r := &Rounds{c: make(chan struct{}, 1), interval: max(interval, time.Millisecond), due: due}
	r.C = r.c
	r.timer = &Timer{c: c, in: &c.rounds, rounds: r}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.begins(first)
	return r
}

// begins sets the next round. The caller holds mu.
func (r *Rounds) begins(after time.Duration) {
	r.timer.Reset(after)
	r.first = r.timer.deadline()
}

func (r *Rounds) begin(h Hold) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped || r.hold != (Hold{}) { // the round that was announced last isn't over
		h.Release()
		return
	}
	r.hold = h
	r.c <- struct{}{} // there is room: Over has emptied it
}

// Begin begins a round that C hasn't announced. In a round it does nothing.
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

// Over ends a round. worked says that there was something to do.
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
	r.vain = !worked
	r.begins(r.interval)
	r.hold.Release()
	r.hold = Hold{}
}

// Stop ends the rounds. An advance waits for none of them any more.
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

// next returns the first round, from now on, that has something to do. An advance ends with a round for what is due
// only then. If there is nothing to do up to target, next returns the first round after target. wallMillis converts the
// clock's monotonic time to the time of day.
func (r *Rounds) next(now, target time.Duration, wallMillis func(time.Duration) int64) time.Duration {
	r.mu.Lock()
	at, interval, due, vain := r.first, r.interval, r.due, r.vain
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
