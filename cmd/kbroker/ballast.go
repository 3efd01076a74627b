package main

import (
	"context"
	"runtime"
	"time"
)

// ballastBytes is the size of a heap ballast: an allocation whose only purpose is to enlarge the heap. It is never
// accessed, so it uses no physical memory unless the runtime reuses freed pages for it and has to clear them.
//
// The garbage collector runs when the heap has doubled, and a small broker keeps only about 2 MB. Without the ballast,
// a collection would run every 200 transactions, often enough to determine their p99 latency. A replicated write waits
// for three brokers, and a collection on any of them can delay it.
const ballastBytes = 4 << 20

// ballastDelay is the time from the broker's readiness to the allocation of the ballast. The allocation starts a
// garbage collection, which would otherwise delay the start or the first requests.
const ballastDelay = 100 * time.Millisecond

// holdBallast allocates the ballast after ballastDelay and keeps it until ctx ends.
func holdBallast(ctx context.Context) {
	time.Sleep(ballastDelay)
	ballast := make([]byte, ballastBytes)
	<-ctx.Done()
	runtime.KeepAlive(ballast)
}
