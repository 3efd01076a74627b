package main

import (
	"context"
	"syscall"
	"time"
)

const (
	// idleInterval is how often a broker in a cluster checks whether it was idle.
	idleInterval = 20 * time.Second
	// idleShare is the CPU usage, as a fraction of one core, below which a broker counts as idle. A broker that only
	// exchanges heartbeats uses 0.4% to 1% of a core, which is well below the threshold.
	idleShare = 0.02
)

// whenIdle calls f after each idleInterval during which the broker was idle, until ctx is canceled.
func whenIdle(ctx context.Context, f func()) {
	tick := time.NewTicker(idleInterval)
	defer tick.Stop()
	for before := cpuTime(); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if used := cpuTime(); idle(used - before) {
			f()
		}
		before = cpuTime()
	}
}

// idle reports whether a broker that used this much CPU time during idleInterval was idle.
func idle(used time.Duration) bool { return used.Seconds() < idleShare*idleInterval.Seconds() }

// cpuTime returns how much CPU time this process has used.
func cpuTime() time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		return 0
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
