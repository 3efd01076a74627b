package handlers

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/internal/coord"
)

// Host gives the handlers their timers and goroutines, so that a simulation can run them from one seed.
type Host interface {
	// AfterFunc calls f once after d, on the clock of Handlers.Now.
	AfterFunc(d time.Duration, f func()) coord.Alarm
	// Go calls f concurrently.
	Go(f func())
	// Await calls ask, and waits until it calls done, once. It returns false if the timeout expires or ctx is done first.
	Await(ctx context.Context, patience time.Duration, ask func(done func())) bool
}

// processHost has the process's own timers and goroutines.
type processHost struct{}

func (processHost) AfterFunc(d time.Duration, f func()) coord.Alarm { return time.AfterFunc(d, f) }

func (processHost) Go(f func()) { go f() }

func (processHost) Await(ctx context.Context, patience time.Duration, ask func(done func())) bool {
	answered := make(chan struct{})
	ask(func() { close(answered) })
	select {
	case <-answered: // without a timer
		return true
	default:
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-answered:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}
