package main

import (
	"runtime"
	"runtime/debug"
	"slices"
)

// ballastBytes is the size of a heap ballast: an allocation whose only purpose is to enlarge the heap. It is never
// accessed, so it uses no physical memory unless the runtime reuses freed pages for it and has to clear them.
//
// The garbage collector runs when the heap has doubled, and a small broker keeps only about 2 MB. Without the ballast,
// a collection would run every 200 transactions, often enough to determine their p99 latency. A replicated write waits
// for three brokers, and a collection on any of them can delay it.
const ballastBytes = 4 << 20

// streamBallastBytes is the size of the ballast for a command that produces or consumes. It keeps little memory but
// allocates all its records, so that collections would take a third of its CPU time.
const streamBallastBytes = 32 << 20

// streamBallast keeps that ballast alive.
var streamBallast []byte //nolint:unused // it is never read

// streamsRecords reports whether a command line may produce or consume records in bulk.
func streamsRecords(args []string) bool {
	if tool, _ := kafkaTool(args); tool != "" {
		return tool == "kafka-console-consumer" || tool == "kafka-console-producer"
	}
	return len(args) > 1 && slices.Contains([]string{"produce", "consume", "rpk"}, args[1])
}

// minHeapBytes is the size of the heap at Go's first collection, with a GOGC of 100.
const minHeapBytes = 4 << 20

// newBallast allocates a ballast, which the caller must keep alive. It must be called while the heap is still small.
func newBallast(bytes int) []byte {
	// Until the first collection, the collector doesn't know that the ballast is live, so the allocation itself would
	// start one. That would delay the start, and cost a lightly used broker 1 MB.
	usual := debug.SetGCPercent(100 * (bytes + 2*minHeapBytes) / minHeapBytes)
	// The first collection frees this object. It contains a pointer, so that it shares its memory with no other object.
	runtime.AddCleanup(new(*byte), func(percent int) { debug.SetGCPercent(percent) }, usual)
	return make([]byte, bytes)
}
