package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// Clock provides wall-clock time, monotonic time and timers.
type Clock struct {
	started time.Time
	// shift is nil until the clock is moved or stopped for the first time.
	shift atomic.Pointer[shift]

	// mu guards the fields below, and writes to shift. No callback runs while it is held.
	mu sync.Mutex
	// frozen is true after Freeze. The clock is also stopped during an advance.
	frozen bool
	// advancing is true while Advance is running. due counts the events that the running advance has triggered so far.
	advancing bool
	due       Due
	// changes is incremented whenever a periodic task may have new work, for example when RecordDue is called. Advance
	// reschedules the periodic tasks when it sees a new value.
	changes int
	timers  timerHeap
	rounds  timerHeap
	seq     uint64
	// alarm is the system timer for the earliest deadline. alarmAt is its deadline in this clock's monotonic time, or 0 if
	// it is not set.
	alarm   *time.Timer
	alarmAt time.Duration

	// advanceSem is a semaphore that admits one advance at a time.
	advanceSem chan struct{}
	holds      holds
}

// shift is a clock's offset from the system clock.
type shift struct {
	// wall and elapsed are how far this clock's wall-clock time and monotonic time are ahead of the system clock's.
	wall, elapsed time.Duration
	// stopped is the system time at which the clock was stopped, or zero if it is running.
	stopped time.Time
}

func (s *shift) systemTime() time.Time {
	if s.stopped.IsZero() {
		return time.Now()
	}
	return s.stopped
}

// New returns a clock that shows the system time. It has no goroutine and need not be closed.
func New() *Clock { return &Clock{started: time.Now(), advanceSem: make(chan struct{}, 1)} }

// Now returns the wall-clock time.
func (c *Clock) Now() time.Time {
	s := c.shift.Load()
	if s == nil {
		return time.Now()
	}
	return s.systemTime().Round(0).Add(s.wall) // Round(0) strips the monotonic clock reading
}

// NowMillis returns the wall-clock time in Unix milliseconds.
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
	return s.systemTime().Sub(c.started) + s.elapsed
}

// ElapsedMillis returns Elapsed in milliseconds.
func (c *Clock) ElapsedMillis() int64 { return c.Elapsed().Milliseconds() }

// Freeze stops the clock. Timers then fire only during Advance.
func (c *Clock) Freeze() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frozen = true
	c.stop()
}

// Resume unfreezes the clock, which continues from the time that it shows.
func (c *Clock) Resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frozen = false
	if !c.advancing {
		c.run()
	}
}

// Reset sets the clock back to the system time and unfreezes it. Timers keep their remaining time.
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

// State is a snapshot of a clock.
type State struct {
	Now time.Time `json:"now" jsonschema:"the broker's current time"`
	// Ahead is how far the clock is ahead of the system clock. It can be negative, because a frozen clock falls behind.
	Ahead  time.Duration `json:"-"`
	Frozen bool          `json:"frozen" jsonschema:"whether the clock is frozen"`
}

// State returns a snapshot of the clock.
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

// stop stops the clock. The caller holds mu.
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

// run restarts a stopped clock, which continues from the time that it shows. The caller holds mu.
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
