package coord

import (
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/clock"
)

// Host provides the time, timers and goroutines of a coordinator's shell. The zero value uses the process's own. A
// simulation, which moves time by hand and has one goroutine, must set all functions.
type Host struct {
	// NowMillis is a monotonic clock. WallMillis is the time of day. Both can be moved by Clock.
	NowMillis, WallMillis func() int64
	// AfterFunc calls f once after d, on the clock of NowMillis.
	AfterFunc func(d time.Duration, f func()) Alarm
	// RealMillis and AfterReal are a monotonic clock that tests cannot move. Waits for responses, commits and retries use
	// it.
	RealMillis func() int64
	AfterReal  func(d time.Duration, f func()) Alarm
	// Go runs f in a goroutine that group waits for. A simulation runs f immediately.
	Go func(group *sync.WaitGroup, f func())
	// Clock waits for what became due, and counts it; nil if the time is never moved.
	Clock *clock.Clock
}

// Alarm is one call of Host.AfterFunc. *time.Timer implements it.
type Alarm interface {
	Stop() bool
	Reset(d time.Duration) bool
}

// OrProcess returns h, or the process's own host if h is the zero value.
func (h Host) OrProcess() Host {
	if h.Go != nil {
		return h
	}
	h = defaultHost()
	h.WallMillis = func() int64 { return time.Now().UnixMilli() }
	return h
}

// HostOf returns the process's own host with a clock that can be moved.
func HostOf(c *clock.Clock) Host {
	h := defaultHost()
	h.NowMillis, h.WallMillis, h.Clock = c.ElapsedMillis, c.NowMillis, c
	h.AfterFunc = func(d time.Duration, f func()) Alarm { return alarm{c, c.AfterFunc(d-subMillis(c), f)} }
	return h
}

// alarm rings when NowMillis gets to its time, not up to a millisecond later: who moves the clock by a session's
// timeout expects it to end.
type alarm struct {
	clock *clock.Clock
	*clock.Timer
}

func (a alarm) Reset(d time.Duration) bool { return a.Timer.Reset(d - subMillis(a.clock)) }

// subMillis is the part of the clock's time that NowMillis omits.
func subMillis(c *clock.Clock) time.Duration { return c.Elapsed() % time.Millisecond }

func defaultHost() Host {
	started := time.Now()
	now := func() int64 { return time.Since(started).Milliseconds() }
	after := func(d time.Duration, f func()) Alarm { return time.AfterFunc(d, f) }
	return Host{NowMillis: now, AfterFunc: after, RealMillis: now, AfterReal: after,
		Go: func(group *sync.WaitGroup, f func()) { group.Go(f) }}
}

// Hold reports that work has started that may belong to something that became due.
func (h *Host) Hold() clock.Hold {
	if h.Clock == nil {
		return clock.Hold{}
	}
	return h.Clock.Hold()
}

// Note counts what time has brought about.
func (h *Host) Note(d clock.Due) {
	if h.Clock != nil {
		h.Clock.Note(d)
	}
}
