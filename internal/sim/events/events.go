// Package events runs simulations. It has one queue of events in virtual time, one generator for every choice, and a
// hash over everything that happens, which shows whether two runs of a seed are the same. An event runs to its end
// before the next one begins. Nothing in this package is safe for concurrent use.
package events

import (
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/kbroker/kbroker/internal/base/timeheap"
)

// Durations in virtual microseconds.
const (
	Millisecond int64 = 1000
	Second            = 1000 * Millisecond
)

// Event is something that happens at a time.
type Event = timeheap.Entry[happening]

type happening struct {
	what string
	f    func()
}

// Queue holds the events of a run.
type Queue struct {
	// Now is the virtual time in microseconds.
	Now int64
	// Rand is the source of every choice.
	Rand *rand.Rand
	// Hash covers all events and the values given to Mix.
	Hash uint64
	// Ran is the number of events so far.
	Ran int
	// Trace gets the lines from Note; nil for no trace.
	Trace io.Writer

	seq    uint64
	events timeheap.Heap[happening]
}

// New creates an empty queue. Different kinds of simulations use different streams, so that a seed gives them different
// choices.
func New(seed, stream uint64, trace io.Writer) *Queue {
	return &Queue{Rand: rand.New(rand.NewPCG(seed, stream)), Hash: 14695981039346656037, Trace: trace}
}

// At calls f at a time.
func (q *Queue) At(at int64, what string, f func()) *Event {
	q.seq++
	e := &Event{At: max(at, q.Now), Order: q.seq, Value: happening{what, f}}
	q.events.Put(e)
	return e
}

// After calls f after d µs.
func (q *Queue) After(d int64, what string, f func()) *Event { return q.At(q.Now+d, what, f) }

// Cancel removes an event. It reports whether the event was still in the queue.
func (q *Queue) Cancel(e *Event) bool { return e != nil && q.events.Remove(e) }

// Step runs the next event. It returns false if there is none up to the given time.
func (q *Queue) Step(upTo int64) bool {
	e := q.events.First()
	if e == nil || e.At > upTo {
		return false
	}
	q.events.Remove(e)
	q.Now = e.At
	q.Ran++
	q.Mix(uint64(e.At), e.Order)
	for i := range len(e.Value.what) {
		q.Hash = (q.Hash ^ uint64(e.Value.what[i])) * 1099511628211
	}
	e.Value.f()
	return true
}

// Mix adds values to the hash.
func (q *Queue) Mix(values ...uint64) {
	for _, v := range values {
		q.Hash = (q.Hash ^ v) * 1099511628211
		q.Hash ^= q.Hash >> 29
	}
}

// Note writes to the trace. Without a trace, it costs nothing.
func (q *Queue) Note(format string, args ...any) {
	if q.Trace != nil {
		fmt.Fprintf(q.Trace, "%10.3f ", float64(q.Now)/1000)
		fmt.Fprintf(q.Trace, format, args...)
		fmt.Fprintln(q.Trace)
	}
}

// Chance returns true with probability p.
func (q *Queue) Chance(p float64) bool { return q.Rand.Float64() < p }

// Between returns a random number from low to high, biased towards low.
func (q *Queue) Between(low, high int64) int64 {
	if high <= low {
		return low
	}
	x := q.Rand.Float64()
	return low + int64(x*x*float64(high-low))
}
