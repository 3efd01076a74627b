package tiering

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func (c *cluster) produceSegments(name string, n int) {
	for range n {
		c.produceTo(name, 1)
	}
}

func TestReattach_does_not_replace_records_that_only_followers_have(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(Config{})
		s.quiet, s.nested = true, true
		c := newCluster(s, 3)
		c.createTopic()
		c.runTasks()
		c.toggleTiering("t1")

		clone := c.clone()
		clone.recoverBrokers()
		clone.toggleTiering("t1")
		clone.produceSegments("t1", 2)
		for range 3 {
			clone.runTasks()
		}
		expect.Equal(t, "end of the clone's remote log", clone.info("t1").Remote.End, 2)
		clone.stop()

		c.produceSegments("t1", 3)
		short := c.brokers[1].process
		h := short.replica("t1")
		_, _, err := h.OpenedLog().DropOldest(nowMillis(), h.HighWatermark(), 2)
		expect.RequireNoError(t, "deleting a follower's oldest segments", err)
		h.remember(h.OpenedLog())
		c.toggleTiering("t1")
		c.makeLeader("t1", short.NodeID())

		report, err := short.manager.Resolve(s.ctx, tier.Reattach)
		expect.RequireNoError(t, "reattach", err)
		const want = "brokers [1 3] may have other records"
		if problems := strings.Join(report.Problems, "\n"); !strings.Contains(problems, want) {
			t.Errorf("problems: got %q, want %q among them", problems, want)
		}
		expect.Equal(t, "violations", s.violations, nil)
	})
}
