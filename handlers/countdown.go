package handlers

import "sync/atomic"

// countdown runs a callback once done has been called n+1 times: once for each of the n asynchronous parts of a
// response, and once by the caller after it has started all of them.
type countdown struct {
	left atomic.Int64
	then func()
}

func newCountdown(n int, then func()) *countdown {
	c := &countdown{then: then}
	c.left.Store(int64(n) + 1)
	return c
}

func (c *countdown) done() {
	if c.left.Add(-1) == 0 {
		c.then()
	}
}
