package handlers

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/internal/coord"
)

// Host provides the handlers' timers and goroutines, so that a simulation can replace them with deterministic ones.
type Host interface {
	// AfterFunc calls f once after d, on the clock of Handlers.Now.
	AfterFunc(d time.Duration, f func()) coord.Alarm
	// Go calls f concurrently.
	Go(f func())
	// Await calls start, and blocks until the done callback passed to start is called. It returns false if the timeout
	// expires or ctx is canceled first.
	Await(ctx context.Context, timeout time.Duration, start func(done func())) bool
}

// processHost uses real timers and goroutines.
type processHost struct{}

func (processHost) AfterFunc(d time.Duration, f func()) coord.Alarm { return time.AfterFunc(d, f) }

func (processHost) Go(f func()) { go f() }

func (processHost) Await(ctx context.Context, timeout time.Duration, start func(done func())) bool {
	completed := make(chan struct{})
	start(func() { close(completed) })
	select {
	case <-completed: // fast path that needs no timer
		return true
	default:
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-completed:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}
