package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// Local retention rolls the active segment after each upload, and every upload finds a new record.
func TestTiering_a_steady_producer_does_not_cause_a_loop_of_tiny_uploads(t *testing.T) {
	withTieredNode(t, []string{"local.retention.bytes", "0", "retention.ms", "-1"}, func(n *tieredNode) {
		n.store.fault.Store(new(func(storetest.Call) storetest.Fault {
			time.Sleep(tierRound / 50)
			return storetest.None
		}))
		const roundCount, perRound = 5, 100
		for range roundCount * perRound {
			mustAppend(n.t, n.p(), "v")
			time.Sleep(tierRound / perRound)
		}
		if objects := len(n.remote().Segments); objects > 3*roundCount {
			n.t.Errorf("objects after %d rounds: got %d, want at most %d", roundCount, objects, 3*roundCount)
		}
		rounds(3)
		expect.Equal(n.t, "end of the remote log", n.remote().End, roundCount*perRound)
	})
}

// No partition reaches the size at which the segment of a single partition would be rolled.
func TestTiering_the_disk_budget_does_not_fill_with_many_partitions(t *testing.T) {
	const budget, partitions = 8 << 20, 100
	withTieredNode(t, nil, func(n *tieredNode) {
		n.create("many", partitions)
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "many"}, metadata.RemoteStorageEnable, "true")
		rounds(1)
		value := strings.Repeat("v", 20_000)
		for i := range int32(3 * budget / len(value)) {
			mustAppend(n.t, n.partition("many", i%partitions), value)
			time.Sleep(10 * time.Millisecond)
		}
	}, func(c *Config) { c.DiskBudget = budget })
}
