package cluster

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// awaitSamples waits until the broker's metrics have all the lines.
func awaitSamples(t *testing.T, b *proc.Broker, lines ...string) {
	t.Helper()
	testkit.Eventually(t, patience, func() error {
		_, metrics := testkit.HTTP(t, http.MethodGet, "http://"+b.HTTP+"/metrics", "")
		for _, line := range lines {
			if !strings.Contains(metrics, "\n"+line+"\n") {
				return fmt.Errorf("the metrics lack %q:\n%s", line, metrics)
			}
		}
		return nil
	})
}

func TestMetrics_of_the_voters_follow_a_growing_cluster(t *testing.T) {
	if testing.Short() {
		t.Skip("new nodes become voters only after a delay")
	}
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 1, Key: key,
		NodeArgs: func(i int) []string { return []string{"--set", "broker.rack=" + string("aba"[i])} }})
	first := c.Nodes[0]
	awaitSamples(t, first, "kbroker_raft_voters 1", "kbroker_raft_observers 0")

	c.Add(t, "--node-id", "2").Restart(t)
	awaitSamples(t, first, "kbroker_raft_voters 1", "kbroker_raft_observers 1")

	c.Add(t, "--node-id", "3").Restart(t)
	awaitSamples(t, first, "kbroker_raft_voters 3", "kbroker_raft_observers 0",
		`kbroker_raft_majority_rack{avoidable="false",rack="a"} 1`)
}
