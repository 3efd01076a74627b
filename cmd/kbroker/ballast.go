package main

import (
	"runtime"
	"runtime/debug"
)

// ballastBytes is the size of a heap ballast: an allocation whose only purpose is to enlarge the heap. It is never
// accessed, so it uses no physical memory unless the runtime reuses freed pages for it and has to clear them.
//
// The garbage collector runs when the heap has doubled, and a small broker keeps only about 2 MB. Without the ballast,
// a collection would run every 200 transactions, often enough to determine their p99 latency. A replicated write waits
// for three brokers, and a collection on any of them can delay it.
const ballastBytes = 4 << 20

// firstGCPercent is the value of GOGC until the first collection. The collector doesn't know before then that the
// ballast is live, so the allocation itself would start a collection. That would delay the start, and cost a lightly
// used broker 1 MB.
const firstGCPercent = 300

// newBallast allocates the ballast, which the caller must keep alive. It must be called while the heap is still small.
func newBallast() []byte {
	usual := debug.SetGCPercent(firstGCPercent)
	// The first collection frees this object. It contains a pointer, so that it shares its memory with no other object.
	runtime.AddCleanup(new(*byte), func(percent int) { debug.SetGCPercent(percent) }, usual)
	return make([]byte, ballastBytes)
}
