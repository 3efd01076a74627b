package handlers

import "sync/atomic"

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
