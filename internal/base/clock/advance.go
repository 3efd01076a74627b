package clock

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	year = 365 * 24 * time.Hour
	// maxAhead is how far a clock may be ahead of the system clock. The limit keeps timestamps from overflowing.
	maxAhead = 100 * year
	// maxElapsed limits the sum of all advances since the clock was created, even across Reset, because a time.Duration
	// overflows at about 292 years.
	maxElapsed = 290 * year
)

// ErrMove is the error that Advance wraps if the duration is negative or too large.
var ErrMove = errors.New("invalid clock advance")

// Advance moves the clock forward by d, waits for all work that this triggers, and returns a summary of that work.
// During the advance, the clock doesn't follow the system clock. Afterwards it runs again, unless it is frozen. If ctx
// is cancelled, the clock stays at the time that it has reached.
func (c *Clock) Advance(ctx context.Context, d time.Duration) (Due, error) {
	if d < 0 {
		return Due{}, fmt.Errorf("%w: %v is negative; the clock only moves forward. To return to the system time, "+
			"reset the broker", ErrMove, d)
	}
	select {
	case c.advanceSem <- struct{}{}:
		defer func() { <-c.advanceSem }()
	case <-ctx.Done():
		return Due{}, ctx.Err()
	}

	c.mu.Lock()
	var ahead time.Duration
	if s := c.shift.Load(); s != nil {
		ahead = s.wall
	}
	if d > maxAhead || ahead > maxAhead-d || c.Elapsed() > maxElapsed-d {
		c.mu.Unlock()
		return Due{}, fmt.Errorf("%w: %v is too large; the clock can be at most 100 years ahead of the system time, and "+
			"all advances since startup are limited to 290 years in total", ErrMove, d)
	}
	c.stop()
	c.advancing, c.due = true, Due{}
	from := c.Elapsed()
	c.mu.Unlock()

	err := c.advanceTo(ctx, from+d)

	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.moveTo(from + d)
	} else {
		err = fmt.Errorf("the clock advanced by only %v of the requested %v, because work triggered by a timer "+
			"did not complete in time: %w", c.Elapsed()-from, d, err)
	}
	c.advancing = false
	if !c.frozen {
		c.run()
	}
	return c.due, err
}

// advanceTo fires the timers up to target, in deadline order.
func (c *Clock) advanceTo(ctx context.Context, target time.Duration) error {
	// planned is the value of c.changes at the last planRounds call. fired is true once a timer has fired.
	planned, fired := -1, false
	for {
		if err := c.holds.settle(ctx); err != nil {
			return err
		}
		changes, more := c.dueBy(target)
		ranOut := fired && !more
		if changes != planned || ranOut {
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

// dueBy returns the current value of c.changes, and whether any timer is due at or before target.
func (c *Clock) dueBy(target time.Duration) (changes int, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.earliest()
	return c.changes, t != nil && t.at <= target
}

// next removes the next timer that is due by target, and moves the clock to its deadline.
func (c *Clock) next(target time.Duration) (firing, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.earliest()
	if t == nil || t.at > target {
		return firing{}, false
	}
	c.remove(t)
	c.moveTo(t.at)
	return firing{t, c.Hold()}, true
}

// planRounds sets the timer of each periodic task to the task's next round that has work to do. planRounds is called at
// the start of an advance, whenever c.changes has increased, and at the end of the advance.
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
			c.remove(r.t)
			r.t.at = at
			c.put(r.t)
		}
		c.mu.Unlock()
	}
}
