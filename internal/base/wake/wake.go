// Package wake provides two ways to notify goroutines of a change, and a cancellable sleep.
package wake

import (
	"context"
	"sync"
	"time"
)

// Broadcaster wakes all waiting goroutines when some state changes. To avoid missing a change, call Wait first, then
// check the state, and then receive from the channel.
type Broadcaster struct {
	mu sync.Mutex
	c  chan struct{}
}

// NewBroadcaster returns a Broadcaster without waiters.
func NewBroadcaster() *Broadcaster { return &Broadcaster{c: make(chan struct{})} }

// Wait returns a channel that the next Broadcast closes.
func (b *Broadcaster) Wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.c
}

// Broadcast wakes all waiters.
func (b *Broadcaster) Broadcast() {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.c)
	b.c = make(chan struct{})
}

// Signal sends to a channel of capacity 1 without blocking. It does nothing if the channel is already full.
func Signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Sleep waits for d. It returns false if ctx is cancelled first.
func Sleep(ctx context.Context, d time.Duration) bool { return SleepOr(ctx, d, nil) }

// SleepOr is like Sleep, but a signal ends the wait early.
func SleepOr(ctx context.Context, d time.Duration, signal <-chan struct{}) bool {
	if d > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		case <-signal:
		}
	}
	return ctx.Err() == nil
}
