// Package histogram counts durations in buckets, for the metrics.
package histogram

import (
	"sync/atomic"
	"time"
)

// Durations is a histogram. It is safe for concurrent use, and an observation takes two atomic additions.
type Durations struct {
	bounds []time.Duration
	counts []atomic.Uint64 // one for each bound, and one for longer durations
	nanos  atomic.Int64
}

// New returns a histogram whose buckets have these inclusive upper bounds, in ascending order.
func New(bounds []time.Duration) *Durations {
	return &Durations{bounds: bounds, counts: make([]atomic.Uint64, len(bounds)+1)}
}

// Observe counts a duration.
func (h *Durations) Observe(d time.Duration) {
	i := 0
	for i < len(h.bounds) && d > h.bounds[i] {
		i++
	}
	h.counts[i].Add(1)
	h.nanos.Add(int64(d))
}

// Read calls bucket for each bound with the number of durations up to it. It returns the number and sum of all.
func (h *Durations) Read(bucket func(bound time.Duration, count uint64)) (count uint64, sum time.Duration) {
	for i, bound := range h.bounds {
		count += h.counts[i].Load()
		bucket(bound, count)
	}
	return count + h.counts[len(h.bounds)].Load(), time.Duration(h.nanos.Load())
}
