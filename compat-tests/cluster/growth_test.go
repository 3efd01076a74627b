package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// awaitEvenTopics waits until each topic's leaders differ by at most one between the brokers, and its replicas by at
// most two.
func awaitEvenTopics(t *testing.T, c *proc.Cluster, topics ...string) {
	t.Helper()
	admin := kadm.NewClient(client(t, c))
	await(t, c, func(httpapi.ClusterStatus) error {
		details, err := admin.ListTopics(t.Context(), topics...)
		if err != nil {
			return err
		}
		for _, topic := range details.Sorted() {
			leaders, replicas := make([]int, len(c.Nodes)), make([]int, len(c.Nodes))
			for _, p := range topic.Partitions {
				if p.Leader != p.Replicas[0] || int(slices.Max(p.Replicas)) > len(c.Nodes) {
					return fmt.Errorf("%s-%d has the replicas %v and the leader %d", p.Topic, p.Partition, p.Replicas, p.Leader)
				}
				leaders[p.Leader-1]++
				for _, id := range p.Replicas {
					replicas[id-1]++
				}
			}
			if slices.Max(leaders)-slices.Min(leaders) > 1 || slices.Max(replicas)-slices.Min(replicas) > 2 {
				return fmt.Errorf("topic %s has %v leaders and %v replicas by broker", topic.Topic, leaders, replicas)
			}
		}
		return nil
	})
}

func TestGrow_from_one_broker_to_six_and_back_spreads_each_topic(t *testing.T) {
	if testing.Short() {
		t.Skip("it runs six brokers")
	}
	t.Parallel()
	first := proc.Start(t)
	c := &proc.Cluster{Nodes: []*proc.Broker{first}}
	cl := client(t, c, kgo.DefaultProduceTopic("large"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	topics := []string{"busy", "empty", "large"}
	for _, topic := range topics {
		testkit.CreateTopic(t, cl, topic, 12, 1)
	}
	produceRandom(t, cl, 48, 512<<10)
	stop(t, first)
	c = proc.Adopt(t, first, proc.ClusterConfig{Key: key})
	first.Restart(t)
	l := startLoad(t, c, "busy", kgo.AlwaysRetryEOF())
	add := func(ids ...string) {
		for _, id := range ids {
			c.Add(t, "--node-id", id).Restart(t)
		}
		awaitWell(t, c)
		testkit.Check(t, c.AwaitMetadata(t.Context(), patience))
	}

	add("2", "3")
	clusterCommand(t, first, true, "all of them are in sync", "spread")
	awaitEvenTopics(t, c, topics...)
	clusterCommand(t, first, true, "no partition needs to move", "rebalance")

	add("4", "5", "6")
	clusterCommand(t, first, true, "Plan: move 54 replicas", "rebalance")
	awaitEvenTopics(t, c, topics...)
	clusterCommand(t, first, true, "no partition needs to move", "rebalance")

	clusterCommand(t, first, true, "Broker 6 is decommissioned", "decommission", "4,5,6")
	for _, b := range c.Nodes[3:] {
		b.Kill()
	}
	c.Nodes = c.Nodes[:3]
	clusterCommand(t, first, true, "The cluster is balanced", "rebalance")
	awaitEvenTopics(t, c, topics...)
	l.check(t, c)
	if records := readAll(t, c, "large"); len(records) != 48 {
		t.Errorf("%d of 48 records are left", len(records))
	}
}
