package faults

import (
	"sync"
	"time"
)

// sharedBandwidth is the bandwidth that all requests of a fault share. They are transferred one after the other.
type sharedBandwidth struct {
	bytesPerSecond int64

	mu   sync.Mutex
	free time.Time // when everything sent so far will have been transferred
}

// send returns how long from now it takes to transfer this many bytes.
func (l *sharedBandwidth) send(now time.Time, bytes int64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := time.Duration(min(float64(bytes)/float64(l.bytesPerSecond), maxDelay.Seconds()) * float64(time.Second))
	wait := min(max(l.free.Sub(now), 0)+own, maxDelay)
	l.free = now.Add(wait)
	return wait
}
