package testkit

import (
	"bytes"
	"runtime"
)

// Goroutines returns the exact number of goroutines. runtime.NumGoroutine doesn't stop the world, so it also counts
// those that have exited while the runtime moves them from one free list to another.
func Goroutines() int {
	for size := 1 << 20; ; size *= 2 {
		stacks := make([]byte, size)
		if n := runtime.Stack(stacks, true); n < size {
			return 1 + bytes.Count(stacks[:n], []byte("\n\ngoroutine "))
		}
	}
}
