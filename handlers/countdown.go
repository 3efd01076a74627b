package handlers

import (
	"context"
	"sync/atomic"
	"time"
)

// countdown runs a callback when all n asynchronous parts of a response are complete. Its done method must be called
// n+1 times: once by each part, and once by the caller after it has started all of them.
type countdown struct {
	remaining atomic.Int64
	onZero    func()
}

func newCountdown(n int, then func()) *countdown {
	c := &countdown{onZero: then}
	c.remaining.Store(int64(n) + 1)
	return c
}

func (c *countdown) done() {
	if c.remaining.Add(-1) == 0 {
		c.onZero()
	}
}

// concurrently calls do with each number below n, up to limit at a time, and waits until all calls have returned.
func (h *Handlers) concurrently(n, limit int, do func(i int)) {
	const noTimeout = 100 * 365 * 24 * time.Hour
	var next atomic.Int64
	h.Host.Await(context.Background(), noTimeout, func(done func()) {
		others := max(min(n, limit)-1, 0)
		running := newCountdown(others, done)
		work := func() {
			for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
				do(i - 1)
			}
			running.done()
		}
		for range others {
			h.Host.Go(work)
		}
		work()
	})
}
