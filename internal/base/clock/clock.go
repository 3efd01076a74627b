package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// Clock is a time of day and a monotonic time, with timers.
type Clock struct {
	started time.Time
	// shift is nil until the clock is moved or stopped for the first time.
	shift atomic.Pointer[shift]

	// mu guards what follows, and writes of shift. No function of a user is called while it is held.
	mu sync.Mutex
	// frozen says that the clock was stopped by Freeze. During an advance it stands still in any case.
	frozen bool
	// advancing says that an advance is running; due is what it has brought about so far.
	advancing bool
	due       Due
	// changes counts what may give rounds something to do.
	changes int
	timers  timerHeap
	rounds  timerHeap
	seq     uint64
	// alarm is the machine's timer for the earliest deadline. alarmAt is when it rings, on this clock; 0: never.
	alarm   *time.Timer
	alarmAt time.Duration

	// turn has room for one advance.
	turn  chan struct{}
	holds holds
}

// shift is how a clock differs from the machine's.
type shift struct {
	// wall and elapsed are how far the time of day and the monotonic time are ahead.
	wall, elapsed time.Duration
	// stopped is the machine's time at which the clock stands still; zero: it runs.
	stopped time.Time
}

func (s *shift) machine() time.Time {
	if s.stopped.IsZero() {
		return time.Now()
	}
	return s.stopped
}

// New returns a clock that shows the machine's time. It has no goroutine, and needn't be closed.
func New() *Clock { return &Clock{started: time.Now(), turn: make(chan struct{}, 1)} }

// Now returns the time of day.
func (c *Clock) Now() time.Time {
	s := c.shift.Load()
	if s == nil {
		return time.Now()
	}
	return s.machine().Round(0).Add(s.wall) // Round: differences count in time of day
}

// NowMillis returns the time of day in ms since 1970.
func (c *Clock) NowMillis() int64 {
	if c.shift.Load() == nil {
		return time.Now().UnixMilli()
	}
	return c.Now().UnixMilli()
}

// Elapsed returns a monotonic time, which never goes back.
func (c *Clock) Elapsed() time.Duration {
	s := c.shift.Load()
	if s == nil {
		return time.Since(c.started)
	}
	return s.machine().Sub(c.started) + s.elapsed
}

// ElapsedMillis is Elapsed in ms.
func (c *Clock) ElapsedMillis() int64 { return c.Elapsed().Milliseconds() }

// Freeze stops the clock. Timers then fire only by Advance.
func (c *Clock) Freeze() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frozen = true
	c.stop()
}

// Resume lets a frozen clock go on from where it stands.
func (c *Clock) Resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frozen = false
	if !c.advancing {
		c.run()
	}
}

// Reset sets the time of day back to the machine's and lets the clock run. Timers keep the time that they have left.
func (c *Clock) Reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frozen = false
	if !c.advancing {
		c.run()
	}
	if s := c.shift.Load(); s != nil {
		next := *s
		next.wall = 0
		c.shift.Store(&next)
	}
}

// State is what a clock shows.
type State struct {
	Now time.Time `json:"now" jsonschema:"the broker's current time"`
	// Ahead is negative after the clock was frozen for a while.
	Ahead  time.Duration `json:"-"`
	Frozen bool          `json:"frozen" jsonschema:"whether the clock is frozen"`
}

// State returns what the clock shows.
func (c *Clock) State() State {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := State{Now: c.Now(), Frozen: c.frozen}
	if x := c.shift.Load(); x != nil {
		s.Ahead = x.wall
		if !x.stopped.IsZero() {
			s.Ahead -= time.Since(x.stopped)
		}
	}
	return s
}

// stop makes the clock stand still. The caller holds mu.
func (c *Clock) stop() {
	next := shift{}
	if s := c.shift.Load(); s != nil {
		next = *s
	}
	if !next.stopped.IsZero() {
		return
	}
	next.stopped = time.Now()
	c.shift.Store(&next)
	c.arm()
}

// run lets the clock go on from where it stands. The caller holds mu.
func (c *Clock) run() {
	s := c.shift.Load()
	if s == nil || s.stopped.IsZero() {
		return
	}
	missed := time.Since(s.stopped)
	c.shift.Store(&shift{wall: s.wall - missed, elapsed: s.elapsed - missed})
	c.arm()
}

// moveTo moves a stopped clock forward. The caller holds mu.
func (c *Clock) moveTo(elapsed time.Duration) {
	next := *c.shift.Load()
	if by := elapsed - (next.stopped.Sub(c.started) + next.elapsed); by > 0 {
		next.wall += by
		next.elapsed += by
		c.shift.Store(&next)
	}
}
