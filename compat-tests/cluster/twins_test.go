package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// twin is one of two deployments of a manifest: they have the same cluster ID, key and node IDs. The first two nodes
// are its seeds, and it has one topic with its name.
type twin struct {
	*proc.Cluster
	name string
}

func newTwin(t *testing.T, name string) twin {
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Key: key})
	for _, b := range c.Nodes {
		b.Env = []string{"CLUSTER_ID=one-manifest"}
		setFlag(b, "--join", c.Nodes[0].GossipAddr()+","+c.Nodes[1].GossipAddr())
	}
	return twin{c, name}
}

func setFlag(b *proc.Broker, name, value string) {
	b.Drop(name)
	b.With(name, value)
}

func (c twin) start(t *testing.T) twin {
	t.Helper()
	proc.StartTogether(t, c.Nodes...)
	awaitWell(t, c.Cluster)
	cl := client(t, c.Cluster)
	testkit.CreateTopic(t, cl, c.name, 3, 3)
	testkit.Check(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: c.name, Value: []byte(c.name)}).FirstErr())
	return c
}

// check starts the nodes that the test has stopped, and checks that each node has its own cluster's data.
func (c twin) check(t *testing.T, stopped ...*proc.Broker) {
	t.Helper()
	proc.StartTogether(t, stopped...)
	awaitWell(t, c.Cluster)
	for i, b := range c.Nodes {
		expect.RequireEqual(t, fmt.Sprintf("whether node %d of %s runs", i+1, c.name), b.Running(), true)
		topics, err := kadm.NewClient(testkit.Client(t, kgo.SeedBrokers(b.Addr))).ListTopics(t.Context())
		testkit.Check(t, err)
		expect.Equal(t, fmt.Sprintf("the topics of node %d of %s", i+1, c.name), topics.Names(), []string{c.name})
	}
	expect.Equal(t, "the records of "+c.name, len(readAll(t, c.Cluster, c.name)), 1)
}

// swapAddresses gives each of two stopped nodes the other's addresses for nodes.
func swapAddresses(a, b *proc.Broker) {
	gossip, internal := a.GossipAddr(), a.InternalAddr()
	setFlag(a, "--gossip", b.GossipAddr())
	setFlag(a, "--internal", b.InternalAddr())
	setFlag(b, "--gossip", gossip)
	setFlag(b, "--internal", internal)
}

// awaitLog waits until one of the nodes has logged a text.
func awaitLog(t *testing.T, nodes []*proc.Broker, text string) {
	t.Helper()
	testkit.Await(t, patience, "a log line with "+text, func() bool { return logged(nodes, text) })
}

func logged(nodes []*proc.Broker, text string) bool {
	return slices.ContainsFunc(nodes, func(b *proc.Broker) bool { return strings.Contains(b.Output(), text) })
}

const (
	sawReusedAddress = "not contacting the last known address"
	sawOtherProcess  = "the process at this address has other data than the node"
	sawTwin          = "found a member of another cluster with the same cluster ID"
)

// stopControllersTwin stops the node of b that has the ID of a's controller. b's other nodes then have no reason to
// reject that ID. It returns the stopped node.
func stopControllersTwin(t *testing.T, a, b twin) *proc.Broker {
	t.Helper()
	s, err := a.Nodes[0].Status(t.Context())
	testkit.Check(t, err)
	stopped := b.Nodes[s.Controller-1]
	stop(t, stopped)
	return stopped
}

func TestTwins_stay_apart_if_one_gets_an_address_of_the_other(t *testing.T) {
	t.Parallel()
	a, b := newTwin(t, "a").start(t), newTwin(t, "b").start(t)
	stop(t, a.Nodes[2])
	stop(t, b.Nodes[2])
	swapAddresses(a.Nodes[2], b.Nodes[2])
	b.Nodes[2].Restart(t)
	stopped := stopControllersTwin(t, a, b)
	awaitLog(t, a.Nodes, sawReusedAddress)
	awaitLog(t, a.Nodes, sawOtherProcess)

	a.check(t, a.Nodes[2])
	b.check(t, stopped)
	expect.Equal(t, "whether the pools have merged", logged(slices.Concat(a.Nodes, b.Nodes), sawTwin), false)
}

func TestTwins_stay_apart_in_a_merged_pool(t *testing.T) {
	t.Parallel()
	a, b := newTwin(t, "a").start(t), newTwin(t, "b").start(t)

	// An older version has stored an address without its directory ID.
	file := filepath.Join(b.Nodes[2].Dir, "cluster-peers")
	testkit.Eventually(t, patience, func() error { // the file is written a gossip round after the cluster has formed
		_, err := os.Stat(file)
		return err
	})
	stop(t, b.Nodes[2])
	var peers map[string]any
	testkit.Check(t, json.Unmarshal(testkit.Must(os.ReadFile(file)), &peers))
	peers["peers"] = []any{map[string]any{"nodeId": 4, "address": a.Nodes[2].GossipAddr()}}
	testkit.WriteFile(t, file, string(testkit.Must(json.Marshal(peers))))
	stop(t, b.Nodes[0]) // without a controller, the node keeps the address
	stop(t, b.Nodes[1])
	testkit.Check(t, b.Nodes[2].Begin())
	awaitLog(t, a.Nodes, sawTwin)
	b.check(t, b.Nodes[:2]...)

	// A restarted node doesn't take its twin for a duplicate, and one with a new disk joins the cluster of its seeds.
	stop(t, a.Nodes[1])
	a.check(t, a.Nodes[1])
	stop(t, a.Nodes[2])
	a.Nodes[2].Dir = t.TempDir()
	a.check(t, a.Nodes[2])

	stop(t, a.Nodes[2])
	stop(t, b.Nodes[2])
	swapAddresses(a.Nodes[2], b.Nodes[2])
	b.Nodes[2].Restart(t)
	stopped := stopControllersTwin(t, a, b)
	awaitLog(t, a.Nodes, sawOtherProcess)
	a.check(t, a.Nodes[2])
	b.check(t, stopped)
}

func TestTwins_a_new_deployment_forms_at_an_address_of_the_other(t *testing.T) {
	t.Parallel()
	a, b := newTwin(t, "a").start(t), newTwin(t, "b")
	stop(t, a.Nodes[2])
	swapAddresses(a.Nodes[2], b.Nodes[2])

	// It waits for its partners for as long as the other cluster needs to find it.
	testkit.Check(t, b.Nodes[2].Begin())
	awaitLog(t, a.Nodes, sawReusedAddress)
	b.Nodes[2].Kill()
	b.start(t).check(t)
	a.check(t, a.Nodes[2])
}

func TestCluster_finds_a_node_with_a_new_disk_after_its_seeds_were_retired(t *testing.T) {
	t.Parallel()
	c := newTwin(t, "a").start(t)
	retired := testkit.FreeAddr(t)
	for _, b := range c.Nodes {
		stop(t, b)
		setFlag(b, "--join", retired)
		c.check(t, b)
	}
	stop(t, c.Nodes[2])
	c.Nodes[2].Dir = t.TempDir()
	c.check(t, c.Nodes[2])
}
