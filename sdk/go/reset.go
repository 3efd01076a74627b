package kbroker

import (
	"fmt"
	"sync"
	"testing"
)

// baselines is the depth of the stack of snapshots that Baseline has taken. Each snapshot is named after its depth, and
// Clean returns to the latest one.
type baselines struct {
	mu    sync.Mutex
	depth int
}

func (b *baselines) name() string { return fmt.Sprint("baseline-", b.depth) }

// Clean resets the broker to its initial state, or to the latest baseline. Running consumers get each new record once.
// It also waits for the members of groups to rejoin. If the test fails, it logs the broker's Report.
func (k *Kafka) Clean(t testing.TB, groups ...string) {
	t.Helper()
	k.reportOnFailure(t)
	request := object{"keep": []string{"consumers"}}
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
}

// Baseline makes Clean return to the current data until t ends. Call it after the setup that subtests share.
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

// SaveBaseline is Baseline for TestMain: Clean returns to the current data from now on.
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
