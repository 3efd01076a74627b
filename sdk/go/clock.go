package kbroker

import (
	"testing"
	"time"
)

// Due counts the events that a clock advance triggered. Summary describes all of them as text, including kinds of
// events that have no counter here.
type Due struct {
	Summary                                                          string
	MembersExpired, Rebalances, TransactionsAborted, SegmentsDeleted int
}

// Advance moves the broker's clock forward. All expired timers have fired when it returns.
func (k *Kafka) Advance(t testing.TB, by time.Duration) Due {
	t.Helper()
	var clock struct{ Due Due }
	k.Call(t, "POST", "/clock", k.timed(object{"advance": by.String()}), &clock)
	return clock.Due
}

// Freeze stops the broker's clock, so that only Advance moves it. The clock returns to the system time when resume is
// called or the test ends.
func (k *Kafka) Freeze(t testing.TB) (resume func()) {
	t.Helper()
	k.Call(t, "POST", "/clock", object{"freeze": true}, nil)
	resume = func() {
		t.Helper()
		k.Call(t, "POST", "/clock", object{"reset": true}, nil)
	}
	t.Cleanup(resume)
	return resume
}
