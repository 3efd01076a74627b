package faults

import (
	"sync"
	"time"
)

// sharedBandwidth simulates a bandwidth limit that is shared by all requests that a fault hits. The requests are
// transferred one at a time.
type sharedBandwidth struct {
	bytesPerSecond int64

	mu   sync.Mutex
	free time.Time // when everything sent so far will have been transferred
}

// send queues a transfer of this many bytes, and returns the time from now until it completes.
func (l *sharedBandwidth) send(now time.Time, bytes int64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := time.Duration(min(float64(bytes)/float64(l.bytesPerSecond), maxDelay.Seconds()) * float64(time.Second))
	wait := min(max(l.free.Sub(now), 0)+own, maxDelay)
	l.free = now.Add(wait)
	return wait
}
