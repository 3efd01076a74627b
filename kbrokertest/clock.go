package kbrokertest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
)

// Clock is the time that a broker, or a cluster, goes by for everything that users set a time for: sessions,
// transactions, retention, compaction lag, expiry, timestamps. It shows the machine's time until a test moves it.
//
// Clients have their own timers, which don't move. A consumer that lives on can't send heartbeats during an advance, so
// if that is longer than its session, it joins again.
type Clock struct{ c *control.Control }

// Due counts what an advance has brought about.
type Due = clock.Due

// Clock returns the clock that all brokers of a cluster share.
func (c *Control) Clock() *Clock { return &Clock{c.c} }

// Advance moves the time forward by d. It passes through everything that is due on the way, and returns when all of
// that has happened: a transaction that timed out is aborted, and old segments are deleted.
func (c *Clock) Advance(t testing.TB, d time.Duration) Due {
	t.Helper()
	if s := c.move(t, control.ClockMove{Advance: &d}); s.Due != nil {
		return s.Due.Due
	}
	return Due{}
}

// Freeze stops the time. Then only Advance moves it, and nobody's session ends while somebody looks into a debugger.
func (c *Clock) Freeze(t testing.TB) {
	t.Helper()
	c.move(t, control.ClockMove{Freeze: true})
}

// Frozen stops the time for a part of a test. It is the machine's again after putBack, or when the test ends.
func (c *Clock) Frozen(t testing.TB) (putBack func()) {
	t.Helper()
	c.Freeze(t)
	putBack = sync.OnceFunc(func() {
		_, _ = c.c.MoveClock(context.Background(), control.ClockMove{Reset: true}) // it fails only without a broker
	})
	t.Cleanup(putBack)
	return putBack
}

// Resume lets a frozen time run on from where it stands.
func (c *Clock) Resume(t testing.TB) {
	t.Helper()
	c.move(t, control.ClockMove{Resume: true})
}

// Reset sets the time of day to the machine's again, and lets it run.
func (c *Clock) Reset(t testing.TB) {
	t.Helper()
	c.move(t, control.ClockMove{Reset: true})
}

// Now returns the time of day.
func (c *Clock) Now(t testing.TB) time.Time {
	t.Helper()
	s, err := c.c.ShowClock(t.Context(), rest.Nothing{})
	if err != nil {
		t.Fatalf("kbrokertest: the clock: %v", err)
	}
	return s.Now
}

func (c *Clock) move(t testing.TB, m control.ClockMove) control.ClockState {
	t.Helper()
	s, err := c.c.MoveClock(t.Context(), m)
	if err != nil {
		t.Fatalf("kbrokertest: the clock: %v", err)
	}
	return s
}
