package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestWhenIdle_calls_once_per_idle_interval_until_it_is_canceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		calls := 0
		go whenIdle(ctx, func() { calls++ })
		time.Sleep(3 * idleInterval) // simulated time, which uses almost no CPU
		synctest.Wait()
		expect.Equal(t, "calls in three idle intervals", calls, 3)
		stop()
		time.Sleep(idleInterval)
		expect.Equal(t, "calls one interval after the cancellation", calls, 3)
	})
}

func TestIdle_allows_the_CPU_time_of_heartbeats_but_not_of_traffic(t *testing.T) {
	for _, c := range []struct {
		used time.Duration
		want bool
	}{
		{idleInterval / 100, true}, // heartbeats
		{idleInterval / 20, false}, // a few hundred records per second
	} {
		if got := idle(c.used); got != c.want {
			t.Errorf("%v of CPU time in %v: idle is %v, want %v", c.used, idleInterval, got, c.want)
		}
	}
}
