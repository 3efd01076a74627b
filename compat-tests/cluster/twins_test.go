package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/httpapi"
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

// mergePools makes a node of b contact a node of a, whose address an older version has stored without its directory ID.
func mergePools(t *testing.T, a, b twin) {
	t.Helper()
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
}

func TestTwins_stay_apart_in_a_merged_pool(t *testing.T) {
	t.Parallel()
	a, b := newTwin(t, "a").start(t), newTwin(t, "b").start(t)
	mergePools(t, a, b)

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

// joinThroughLocalhost makes the first nodes the seeds. As on a laptop, they listen on all addresses and advertise one
// of them, while --join names them as localhost.
func (c twin) joinThroughLocalhost(t *testing.T, seeds int) twin {
	if runtime.GOOS != "linux" {
		t.Skip("loopback has one address here")
	}
	var join []string
	for _, b := range c.Nodes[:seeds] {
		gossip, internal := strings.TrimPrefix(b.GossipAddr(), "127.0.0.1"), strings.TrimPrefix(b.InternalAddr(), "127.0.0.1")
		setFlag(b, "--gossip", gossip)
		setFlag(b, "--internal", internal)
		b.With("--cluster-advertise", "127.0.0.2")
		join = append(join, "localhost"+gossip)
	}
	for _, b := range c.Nodes {
		setFlag(b, "--join", strings.Join(join, ","))
	}
	return c
}

func TestTwins_a_node_restarts_beside_a_twin_if_its_seeds_are_localhost(t *testing.T) {
	t.Parallel()
	a, b := newTwin(t, "a").joinThroughLocalhost(t, 2).start(t), newTwin(t, "b").start(t)
	mergePools(t, a, b)
	stop(t, a.Nodes[1])
	a.check(t, a.Nodes[1])
	b.check(t)
}

func TestTwins_a_seed_at_localhost_that_has_formed_a_second_cluster_exits(t *testing.T) {
	t.Parallel()
	c := newTwin(t, "a").joinThroughLocalhost(t, 1)
	first, others := c.Nodes[0], c.Nodes[1:]
	setFlag(first, "--bootstrap-expect", "1")
	for _, b := range others {
		b.Drop("--bootstrap-expect")
	}
	c.start(t)
	await(t, c.Cluster, func(s httpapi.ClusterStatus) error {
		if len(s.Quorum.Voters) < len(c.Nodes) {
			return fmt.Errorf("the voters are %v", s.Quorum.Voters)
		}
		return nil
	})
	for _, b := range slices.Backward(c.Nodes) {
		b.Kill()
	}

	first.Dir = t.TempDir()
	first.Restart(t)
	proc.StartTogether(t, others...)
	testkit.Await(t, patience, "the exit of the second cluster's node", func() bool { return !first.Running() })
	awaitLog(t, c.Nodes[:1], "this node is its cluster's only voter, but another node leads that cluster")

	first.Dir = t.TempDir()
	c.check(t, first)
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
