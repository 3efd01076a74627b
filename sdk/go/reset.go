package kbroker

import (
	"fmt"
	"sync"
	"testing"
)

// baselines counts the nested snapshots that Baseline has taken. Each snapshot is named after its nesting depth, and
// Clean restores the latest one.
type baselines struct {
	mu    sync.Mutex
	depth int
}

func (b *baselines) name() string { return fmt.Sprint("baseline-", b.depth) }

// Clean resets the broker to its initial state, or to the latest baseline. Consumers that keep running across the reset
// receive each new record once. If groups are given, Clean also waits until their members have rejoined. If the test
// fails later, the broker's Report is added to its log.
//
// The test then holds the broker until it ends. Clean fails if another test, except a parent of t, holds the broker and
// doesn't end within a second.
func (k *Kafka) Clean(t testing.TB, groups ...string) {
	t.Helper()
	k.holders.take(t)
	k.reportOnFailure(t)
	keep := []string{"consumers"}
	if k.options.keepOffsets {
		keep = append(keep, "offsets")
	}
	request := object{"keep": keep}
	if len(groups) > 0 {
		request["groups"] = groups
	}
	if len(k.topics) > 0 {
		request["topics"] = k.topics
	}
	k.baselines.mu.Lock()
	if k.baselines.depth > 0 {
		request["snapshot"] = k.baselines.name()
	}
	k.baselines.mu.Unlock()
	k.Call(t, "POST", "/reset", k.timed(request), nil)
	k.ClearRequests(t)
	k.beginTest(t)
}

// Baseline takes a snapshot of the current data. Until t ends, Clean restores that snapshot. Call it after the setup
// that subtests share.
func (k *Kafka) Baseline(t testing.TB) {
	t.Helper()
	check(t, k.SaveBaseline())
	t.Cleanup(func() {
		k.baselines.mu.Lock()
		defer k.baselines.mu.Unlock()
		k.Call(t, "DELETE", "/snapshots/"+k.baselines.name(), nil, nil)
		k.baselines.depth--
	})
}

// SaveBaseline is like Baseline, for use in TestMain. Clean restores the snapshot for all later tests.
func (k *Kafka) SaveBaseline() error {
	k.baselines.mu.Lock()
	defer k.baselines.mu.Unlock()
	k.baselines.depth++
	err := k.server.call("PUT", k.root+"/snapshots/"+k.baselines.name(), nil, nil)
	if err != nil {
		k.baselines.depth--
	}
	return err
}
