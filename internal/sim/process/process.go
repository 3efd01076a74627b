// Package process simulates one incarnation of a broker's process: its clock, timers and goroutines, which are
// suspended while it is paused and stop when it dies. Handlers and coordinators use it as their host.
package process

import (
	"log/slog"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/sim/events"
)

// Process is a running program.
type Process struct {
	// Dead is set as soon as the process dies, even in the middle of an event. The process sends nothing afterwards.
	Dead bool
	// LostPower is set if the process died from a power loss.
	LostPower bool
	// Ended, if set, is called after the event in which the process has died.
	Ended func()

	q       *events.Queue
	started int64
	rate    float64
	paused  int64    // the time until which it is paused
	missed  []func() // events that became due during the pause
	threads threads
}

// Start starts a process whose clock has the speed rate.
func Start(q *events.Queue, rate float64) *Process { return &Process{q: q, started: q.Now, rate: rate} }

// Now returns the time on the process's monotonic clock.
func (p *Process) Now() time.Time { return time.UnixMicro(int64(float64(p.q.Now-p.started) * p.rate)) }

// Millis is Now in milliseconds.
func (p *Process) Millis() int64 { return p.Now().UnixMilli() }

// Virtual converts ms of the process's clock to µs of virtual time.
func (p *Process) Virtual(millis int64) int64 {
	return p.virtual(time.Duration(millis) * time.Millisecond)
}

func (p *Process) virtual(d time.Duration) int64 { return int64(float64(d.Microseconds())/p.rate) + 1 }

// Do calls f: later if the process is paused, never if it is dead.
func (p *Process) Do(f func()) {
	switch {
	case p.Dead:
	case p.Paused():
		p.missed = append(p.missed, f)
	default:
		f()
		if p.Dead && p.Ended != nil {
			p.Ended()
		}
	}
}

// Later calls Do after d µs.
func (p *Process) Later(d int64, what string, f func()) *events.Event {
	return p.q.After(d, what, func() { p.Do(f) })
}

// Paused reports whether the process is paused.
func (p *Process) Paused() bool { return p.paused > p.q.Now }

// Pause pauses the process until the given time.
func (p *Process) Pause(until int64) {
	p.paused = until
	p.q.At(until, "goes on", func() {
		if p.paused == until {
			p.Resume()
		}
	})
}

// Resume ends a pause. All events that became due run now, in order.
func (p *Process) Resume() {
	missed := p.missed
	p.paused, p.missed = 0, nil
	for _, f := range missed {
		p.Do(f)
	}
}

// alarm is a timer of a process.
type alarm struct {
	p     *Process
	f     func()
	event *events.Event
}

func (a *alarm) Stop() bool { return a.p.q.Cancel(a.event) }

func (a *alarm) Reset(d time.Duration) bool {
	was := a.Stop()
	a.event = a.p.Later(a.p.virtual(d), "timer", a.f)
	return was
}

// AfterFunc implements handlers.Host.
func (p *Process) AfterFunc(d time.Duration, f func()) coord.Alarm {
	a := &alarm{p: p, f: f}
	a.Reset(d)
	return a
}

// CoordinatorHost provides the coordinators' clocks and timers. Work that they would run in a goroutine runs inline.
func (p *Process) CoordinatorHost(wallMillis func() int64) coord.Host {
	return coord.Host{
		NowMillis: p.Millis, WallMillis: wallMillis, AfterFunc: p.AfterFunc, RealMillis: p.Millis, AfterReal: p.AfterFunc,
		Go: func(_ *sync.WaitGroup, f func()) { f() },
	}
}

// Logger writes to the run's trace, if there is one.
func (p *Process) Logger(level slog.Level) *slog.Logger {
	if p.q.Trace == nil {
		return slog.New(slog.DiscardHandler)
	}
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(p.q.Trace, &slog.HandlerOptions{Level: level, ReplaceAttr: withoutTime}))
}
