package faults

import (
	"sync"
	"time"
)

// line is the bandwidth that all requests of a fault share: they pass one after the other.
type line struct {
	bytesPerSecond int64

	mu   sync.Mutex
	free time.Time // when all that was sent so far has passed
}

// send returns how long it takes from now until so many bytes have passed.
func (l *line) send(now time.Time, bytes int64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := time.Duration(min(float64(bytes)/float64(l.bytesPerSecond), maxDelay.Seconds()) * float64(time.Second))
	wait := min(max(l.free.Sub(now), 0)+own, maxDelay)
	l.free = now.Add(wait)
	return wait
}
