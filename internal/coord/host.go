package coord

import (
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/clock"
)

// Host provides a coordinator with clocks, timers and goroutines. The zero value uses the system clock and real
// goroutines. A simulation, which controls time and runs on a single goroutine, must set all functions.
type Host struct {
	// NowMillis is a monotonic clock and WallMillis is the wall clock. Tests can advance both through Clock.
	NowMillis, WallMillis func() int64
	// AfterFunc calls f once after d, on the clock of NowMillis.
	AfterFunc func(d time.Duration, f func()) Alarm
	// RealMillis and AfterReal use a monotonic clock that tests cannot advance. That clock drives response timeouts,
	// commit timeouts and retries.
	RealMillis func() int64
	AfterReal  func(d time.Duration, f func()) Alarm
	// Go runs f in a goroutine that is tracked by the given WaitGroup. A simulation runs f immediately.
	Go func(group *sync.WaitGroup, f func())
	// Clock is the clock that tests can advance. Clock.Advance blocks until the work that becomes due has finished, and
	// reports how many events were triggered. Clock is nil if time cannot be controlled.
	Clock *clock.Clock
}

// Alarm is a timer returned by Host.AfterFunc. *time.Timer implements it.
type Alarm interface {
	Stop() bool
	Reset(d time.Duration) bool
}

// OrDefault returns h, or the default host if h is the zero value.
func (h Host) OrDefault() Host {
	if h.Go != nil {
		return h
	}
	h = defaultHost()
	h.WallMillis = func() int64 { return time.Now().UnixMilli() }
	return h
}

// HostOf returns the default host, with c as its controllable clock.
func HostOf(c *clock.Clock) Host {
	h := defaultHost()
	h.NowMillis, h.WallMillis, h.Clock = c.ElapsedMillis, c.NowMillis, c
	h.AfterFunc = func(d time.Duration, f func()) Alarm { return alarm{c, c.AfterFunc(d-subMillis(c), f)} }
	return h
}

// alarm is a timer that fires exactly when NowMillis reaches its deadline, rather than up to a millisecond later. This
// matters to a test that advances the clock by exactly the session timeout and expects the session to have expired.
type alarm struct {
	clock *clock.Clock
	*clock.Timer
}

func (a alarm) Reset(d time.Duration) bool { return a.Timer.Reset(d - subMillis(a.clock)) }

// subMillis returns the sub-millisecond part of the clock's time, which NowMillis truncates.
func subMillis(c *clock.Clock) time.Duration { return c.Elapsed() % time.Millisecond }

func defaultHost() Host {
	started := time.Now()
	now := func() int64 { return time.Since(started).Milliseconds() }
	after := func(d time.Duration, f func()) Alarm { return time.AfterFunc(d, f) }
	return Host{NowMillis: now, AfterFunc: after, RealMillis: now, AfterReal: after,
		Go: func(group *sync.WaitGroup, f func()) { group.Go(f) }}
}

// Hold makes Clock.Advance wait until the returned hold is released. Take a hold for work that a timer may have
// started, such as committing a write.
func (h *Host) Hold() clock.Hold {
	if h.Clock == nil {
		return clock.Hold{}
	}
	return h.Clock.Hold()
}

// RecordDue reports time-triggered events, such as expired sessions, to the test clock.
func (h *Host) RecordDue(d clock.Due) {
	if h.Clock != nil {
		h.Clock.RecordDue(d)
	}
}
