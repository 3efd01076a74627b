package kbrokertest

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	// holderTimeout is how long a reset waits for another test to end. It can't wait for ever: a test that has called
	// t.Parallel continues only after all sequential tests.
	holderTimeout = time.Second
	// holderPollInterval is how often it checks. A channel wouldn't work between testing/synctest bubbles.
	holderPollInterval = 2 * time.Millisecond
)

// holders lists the running tests that have reset a broker. sdk/go, which is another module, has a copy.
type holders struct {
	mu    sync.Mutex
	tests []*testing.T
}

// take makes a test a holder until its cleanup. It fails the test if a reset would erase the data of another one.
func (h *holders) take(tb testing.TB) {
	tb.Helper()
	t, ok := tb.(*testing.T)
	if !ok { // the names of other frameworks' tests don't show which contains which
		return
	}
	for rival := h.tryTake(t); rival != nil; {
		awaited, deadline := rival, time.Now().Add(holderTimeout)
		for rival == awaited {
			if time.Now().After(deadline) {
				t.Fatalf("kbrokertest: can't reset the broker, because %s has reset it and is still running. "+
					"Give each parallel test a broker of its own, with kbrokertest.Start(t).", rival.Name())
			}
			time.Sleep(holderPollInterval)
			rival = h.tryTake(t)
		}
	}
}

// tryTake makes t a holder, or returns a holder that is neither t nor one of its parents.
func (h *holders) tryTake(t *testing.T) (rival *testing.T) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, other := range h.tests {
		if !strings.HasPrefix(t.Name()+"/", other.Name()+"/") {
			return other
		}
	}
	if slices.Contains(h.tests, t) {
		return nil
	}

	h.tests = append(h.tests, t)
	t.Cleanup(func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.tests = slices.DeleteFunc(h.tests, func(other *testing.T) bool { return other == t })
	})
	return nil
}
