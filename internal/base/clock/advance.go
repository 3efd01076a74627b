package clock

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	year = 365 * 24 * time.Hour
	// maxAhead is how far a clock can be ahead of the machine's, so that no timestamp overflows.
	maxAhead = 100 * year
	// maxElapsed bounds all advances together, also those before a reset: a time.Duration can't hold 300 years.
	maxElapsed = 290 * year
)

// ErrMove is returned for a move that a clock rejects.
var ErrMove = errors.New("invalid clock advance")

// Advance moves the clock forward by d, waits for all work that became due on the way, and returns a summary of it. The
// clock pauses at each deadline, and resumes afterwards unless it is frozen. If ctx is cancelled, the clock stays at
// the time that it has reached.
func (c *Clock) Advance(ctx context.Context, d time.Duration) (Due, error) {
	if d < 0 {
		return Due{}, fmt.Errorf("%w: %v is negative; the clock only moves forward, and a reset returns it to the system "+
			"time", ErrMove, d)
	}
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return Due{}, ctx.Err()
	}
	c.mu.Lock()
	if s := c.shift.Load(); d > maxAhead || s != nil && s.wall > maxAhead-d || c.Elapsed() > maxElapsed-d {
		c.mu.Unlock()
		return Due{}, fmt.Errorf("%w: %v is too far; the limit is 100 years ahead, and 290 years across all resets",
			ErrMove, d)
	}
	c.stop()
	c.advancing, c.due = true, Due{}
	from := c.Elapsed()
	c.mu.Unlock()
	err := c.pass(ctx, from+d)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.moveTo(from + d)
	} else {
		err = fmt.Errorf("the clock advanced by %v of %v, but a task that became due hasn't completed: %w",
			c.Elapsed()-from, d, err)
	}
	c.advancing = false
	if !c.frozen {
		c.run()
	}
	return c.due, err
}

// pass fires the timers up to target, in the order of their deadlines.
func (c *Clock) pass(ctx context.Context, target time.Duration) error {
	planned, fired := -1, false // c.changes when the rounds were planned; whether a timer has fired
	for {
		if err := c.holds.settle(ctx); err != nil {
			return err
		}
		changes, more := c.dueBy(target)
		if changes != planned || fired && !more {
			c.planRounds(target)
			planned = changes
		}
		f, ok := c.next(target)
		if !ok {
			return nil
		}
		fired = true
		f.run()
	}
}

// dueBy returns the number of changes so far, and whether a timer is due by target.
func (c *Clock) dueBy(target time.Duration) (changes int, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.earliest()
	return c.changes, t != nil && t.at <= target
}

// next takes the next timer up to target, and moves the clock to its deadline.
func (c *Clock) next(target time.Duration) (firing, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.earliest()
	if t == nil || t.at > target {
		return firing{}, false
	}
	c.take(t)
	c.moveTo(t.at)
	return firing{t, c.Hold()}, true
}

// planRounds schedules each periodic task for its next round that has work. It is called again after each change, and
// at the end of an advance.
func (c *Clock) planRounds(target time.Duration) {
	type planned struct {
		t  *Timer
		at time.Duration
	}
	c.mu.Lock()
	var rounds []planned
	for _, e := range c.rounds {
		rounds = append(rounds, planned{e.Value, e.Value.at})
	}
	wall, now := c.NowMillis(), c.Elapsed()
	c.mu.Unlock()
	for _, r := range rounds {
		at := r.t.rounds.next(now, target, func(at time.Duration) int64 { return wall + (at - now).Milliseconds() })
		c.mu.Lock()
		if r.t.entry.Queued() && r.t.at == r.at {
			c.take(r.t)
			r.t.at = at
			c.put(r.t)
		}
		c.mu.Unlock()
	}
}
