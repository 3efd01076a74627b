package clock

import (
	"sync"
	"time"
)

// Rounds schedules a periodic task, such as a scan for expired entries. Each run of the task is a round. The task's
// goroutine receives from C, and calls EndRound at the end of each round.
type Rounds struct {
	// C receives a value when a round is due.
	C <-chan struct{}

	c        chan struct{}
	timer    *Timer
	interval time.Duration
	due      func(wallMillis int64) bool

	mu      sync.Mutex
	stopped bool
	first   time.Duration // when the next round starts, unless an advance skips it
	hold    Hold          // makes an advance wait for the running round; EndRound releases it
	// wasIdle is true if the last round ran but found no work. An advance then runs no further round until it reaches its
	// target time.
	wasIdle bool
}

// Rounds starts a periodic task. first is the delay before the first round, and interval is the time between the end of
// a round and the start of the next.
//
// An advance skips the rounds that have no work, and ends with one extra round if work has become due since the last
// round. The due callback reports whether a round would have work at a given wall-clock time. Once the callback returns
// true, it must keep doing so until that work is done. The callback is called with no lock held. If due is nil, no
// round is skipped.
func (c *Clock) Rounds(first, interval time.Duration, due func(wallMillis int64) bool) *Rounds {
	r := &Rounds{c: make(chan struct{}, 1), interval: max(interval, time.Millisecond), due: due}
	r.C = r.c
	r.timer = &Timer{c: c, in: &c.rounds, rounds: r}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.scheduleNext(first)
	return r
}

// scheduleNext schedules the next round. The caller holds mu.
func (r *Rounds) scheduleNext(after time.Duration) {
	r.timer.Reset(after)
	r.first = r.timer.deadline()
}

func (r *Rounds) begin(h Hold) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped || r.hold != (Hold{}) { // the previous round is still running
		h.Release()
		return
	}
	r.hold = h
	r.c <- struct{}{} // never blocks: EndRound has drained the channel
}

// Begin marks the start of a round that the task runs on its own initiative, so that an advance waits for it. It does
// nothing if a round is already running.
func (r *Rounds) Begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.stopped && r.hold == (Hold{}) {
		r.hold = r.timer.c.Hold()
		r.timer.Stop()
	}
}

// SetInterval changes the time between rounds, starting with the next EndRound.
func (r *Rounds) SetInterval(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.interval = max(d, time.Millisecond)
}

// EndRound ends a round and schedules the next one. worked is whether the round found any work to do.
func (r *Rounds) EndRound(worked bool) {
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
	r.scheduleNext(r.interval)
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

// next returns the time of the next round that has work, during an advance to target. If work becomes due between the
// last regular round and target, next returns target, for one extra round. If there is no work up to target, next
// returns the first round after target. wallMillis converts the clock's monotonic time to wall-clock time.
func (r *Rounds) next(now, target time.Duration, wallMillis func(time.Duration) int64) time.Duration {
	r.mu.Lock()
	at, interval, due, wasIdle := r.first, r.interval, r.due, r.wasIdle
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
	if at-interval >= target || !due(wallMillis(target)) { // a round has already run at target, or there is no work
		return after
	}
	if wasIdle || at > target {
		return target
	}
	// Binary search for the first round with work. The round with index low has no work; the one with index high does.
	low, high := time.Duration(-1), (target-at)/interval+1
	for high-low > 1 {
		if middle := low + (high-low)/2; due(wallMillis(at + middle*interval)) {
			high = middle
		} else {
			low = middle
		}
	}
	return min(at+high*interval, target)
}
