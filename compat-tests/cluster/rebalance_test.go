package cluster

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// clusterCommand runs kbroker cluster ARGS against a node, and checks its exit code and output.
func clusterCommand(t *testing.T, b *proc.Broker, ok bool, says string, args ...string) {
	t.Helper()
	out, err := b.Command(t, slices.Concat([]string{"cluster"}, args, []string{"--http", b.HTTP})...)
	if ok != (err == nil) || !strings.Contains(out, says) {
		t.Fatalf("cluster %v: %v, want %q in\n%s", args, err, says, out)
	}
	t.Logf("cluster %v:\n%s", args, out)
}

// hosting returns a check that the brokers, in the order of their IDs, have and lead these numbers of partitions.
func hosting(want string) func(httpapi.ClusterStatus) error {
	return func(s httpapi.ClusterStatus) error {
		var got []string
		for _, n := range s.Nodes {
			got = append(got, fmt.Sprintf("%d:%d/%d", n.ID, n.Replicas, n.Leaders))
		}
		if strings.Join(got, " ") != want {
			return fmt.Errorf("the brokers have %v replicas/leaders, want %s", got, want)
		}
		return nil
	}
}

// leftovers returns the throttles and cordons that are set in the cluster.
func leftovers(t *testing.T, c *proc.Cluster, topics ...string) (set []string) {
	t.Helper()
	admin := kadm.NewClient(client(t, c))
	ofTopics, err := admin.DescribeTopicConfigs(t.Context(), topics...)
	testkit.Check(t, err)
	ofBrokers, err := admin.DescribeBrokerConfigs(t.Context(), 1)
	testkit.Check(t, err)
	for _, r := range slices.Concat(ofTopics, ofBrokers) {
		for _, setting := range r.Configs {
			if setting.Source != kmsg.ConfigSourceDefaultConfig &&
				(strings.Contains(setting.Key, "throttled") || strings.Contains(setting.Key, "cordoned")) {
				set = append(set, r.Name+" "+setting.Key)
			}
		}
	}
	return set
}

func TestRebalance_and_decommission_while_a_client_writes(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Key: key,
		NodeArgs: func(i int) []string { return []string{"--set", "broker.rack=" + string("abca"[i])} }})
	first := c.Nodes[0]
	cl := client(t, c, kgo.DefaultProduceTopic("big"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	testkit.CreateTopic(t, cl, "big", 4, 3)
	testkit.CreateTopic(t, cl, "t", 8, 3)
	for range 32 {
		value := make([]byte, 512<<10)
		_, _ = rand.Read(value)
		testkit.Produce(t, cl, kgo.SliceRecord(value))
	}
	l := startLoad(t, c, "t")
	clusterCommand(t, first, false, "only 2 nodes would remain", "decommission", "3")
	c.Add(t, "--node-id", "4").Restart(t)
	awaitWell(t, c)
	clusterCommand(t, first, false, "add a broker to the rack", "decommission", "3")
	clusterCommand(t, first, false, "there is no broker 9", "decommission", "9")
	clusterCommand(t, first, true, "Plan: move 6 replicas", "rebalance", "--dry-run")
	if s, err := first.Status(t.Context()); err != nil || node(s, 4).Replicas > 0 {
		t.Fatalf("after the dry run: %+v, %v", s.Nodes, err)
	}

	// At this rate the copy would take hours, so the interrupt is certain to come in the middle.
	slow := exec.CommandContext(t.Context(), proc.Binary(t), "cluster", "rebalance", "--throttle", "1KiB", "--http",
		first.HTTP)
	testkit.Check(t, slow.Start())
	await(t, c, func(s httpapi.ClusterStatus) error {
		if node(s, 4).Replicas == 0 {
			return errors.New("broker 4 has no replicas yet")
		}
		return nil
	})
	testkit.Check(t, slow.Process.Signal(os.Interrupt))
	if err := slow.Wait(); err == nil || len(leftovers(t, c, "big", "t")) == 0 {
		t.Fatalf("the interrupted command returned %v, or its throttle is gone", err)
	}
	clusterCommand(t, first, true, "in progress", "rebalance")
	await(t, c, hosting("1:6/3 2:12/3 3:12/3 4:6/3"))
	clusterCommand(t, first, true, "no partition needs to move", "rebalance")

	// The command is given the address of the broker that leaves, which is a voter.
	clusterCommand(t, first, true, "Broker 1 is decommissioned", "decommission", "1")
	if voters := votersOf(t, &proc.Cluster{Nodes: c.Nodes[1:]}); slices.Contains(voters, 1) {
		t.Errorf("the voters are %v", voters)
	}
	first.Kill()
	rest := &proc.Cluster{Nodes: c.Nodes[1:]}
	await(t, rest, hosting("2:12/4 3:12/4 4:12/4"))
	l.check(t, rest)
	if records := readAll(t, rest, "big"); len(records) != 32 {
		t.Errorf("%d of 32 records are left", len(records))
	}
	first.Dir = t.TempDir()
	first.Restart(t)
	awaitWell(t, c)
	if set := leftovers(t, c, "big", "t"); len(set) > 0 {
		t.Errorf("still set: %v", set)
	}
}

func TestAutoRebalance_fills_a_new_broker_and_a_dead_one_is_decommissioned(t *testing.T) {
	t.Parallel()
	c := start(t, "--auto-rebalance", "on")
	testkit.CreateTopic(t, client(t, c), "t", 12, 3)
	l := startLoad(t, c, "t", kgo.AlwaysRetryEOF()) // the new broker is killed while the client connects to it
	added := c.Add(t, "--node-id", "4")
	added.Restart(t)
	await(t, c, hosting("1:9/3 2:9/3 3:9/3 4:9/3"))
	added.Kill()
	c.Nodes = c.Nodes[:3]
	await(t, c, func(s httpapi.ClusterStatus) error {
		if state := node(s, 4).State; state != httpapi.NodeFenced {
			return fmt.Errorf("broker 4 is %s", state)
		}
		return nil
	})
	clusterCommand(t, c.Nodes[0], false, "broker 4 is down", "rebalance")
	clusterCommand(t, c.Nodes[0], true, "Broker 4 is decommissioned", "decommission", "4")
	await(t, c, hosting("1:12/4 2:12/4 3:12/4"))
	l.check(t, c)
}
