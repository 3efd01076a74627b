package kbrokertest

import (
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/control/faults"
)

// Fault says which requests fail, and how. What isn't given doesn't matter. It hits one request, unless Times says
// otherwise.
type Fault = faults.Rule

// Always, as Fault.Times, makes a fault hit all requests.
const Always = faults.Always

// Before and After are for Fault.Close: the connection ends before the request is done, or once it is.
const (
	Before = faults.Before
	After  = faults.After
)

// FromBrokers, as Fault.From, makes a fault hit the requests that brokers send to each other.
const FromBrokers = faults.Brokers

// Failure is a fault that was set.
type Failure struct {
	faults *faults.List
	id     int
	hits   atomic.Int64
}

// Fail makes requests fail that come from now on, until the test ends:
//
//	b.Fail(t, kbrokertest.Fault{API: "OffsetCommit", Group: "billing", Error: "COORDINATOR_NOT_AVAILABLE", Times: 2})
func (c *Control) Fail(t testing.TB, f Fault) *Failure {
	t.Helper()
	made, err := c.c.Fail(t.Context(), f)
	check(t, err)
	failure := &Failure{faults: c.c.Faults(), id: made.ID}
	t.Cleanup(failure.Remove)
	return failure
}

// Wait waits until the fault has hit n requests.
func (f *Failure) Wait(t testing.TB, n int) {
	t.Helper()
	_, err := f.faults.Wait(t.Context(), f.id, n)
	check(t, err)
}

// ID is the fault's number, for the condition Hits.
func (f *Failure) ID() int { return f.id }

// Hits returns how many requests the fault has hit, also after Remove.
func (f *Failure) Hits() int {
	for _, state := range f.faults.History() {
		if state.ID == f.id {
			f.hits.Store(int64(state.Hits))
		}
	}
	return int(f.hits.Load())
}

// Remove ends the fault. Answers that it has delayed are sent, and connections end that it has left without an answer.
func (f *Failure) Remove() {
	f.faults.Remove(f.id)
	f.Hits() // the History may forget it
}

// RemoveFaults ends all faults.
func (c *Control) RemoveFaults() { c.c.Faults().Clear() }
