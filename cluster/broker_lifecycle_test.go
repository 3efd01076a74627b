package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// When a whole cluster is stopped, the last nodes have no majority that they could ask.
func TestBrokerLifecycle_REPL_07_brokers_that_all_stop_together_do_not_wait_for_a_majority(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		three(t, net)
		before := time.Now()
		var all sync.WaitGroup
		for id := int32(1); id <= 3; id++ {
			node := net.nodes[id]
			all.Go(func() {
				expect.ErrorIs(t, fmt.Sprint("drain of broker ", id), node.Drain(context.Background()), nil)
				net.lose(id)
			})
		}
		all.Wait()
		if took := time.Since(before); took > 100*time.Millisecond {
			t.Errorf("time until all brokers are drained: got %v, want at most 100ms", took)
		}
	})
}

// Drains, stops and restarts one node after the other. No partition with three replicas is ever without a leader, and
// the leaders are balanced in the end.
func TestBrokerLifecycle_REPL_07_REPL_09_a_rolling_restart_leaves_no_partition_without_a_leader(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		three(t, net)
		net.controller(t).assign("t", []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
		for id := int32(1); id <= 3; id++ {
			node := net.nodes[id]
			before := time.Now()
			testkit.Check(t, node.Drain(context.Background()))
			if took := time.Since(before); took > time.Second {
				t.Errorf("time to drain broker %d: got %v, want at most 1s", id, took)
			}
			if q := node.Quorum(); q.LeaderID == id {
				t.Errorf("controller after the drain of broker %d: got that broker, want another node", id)
			}
			for n, p := range node.Image().Topic("t").Partitions {
				if p.Leader == id || p.Leader < 0 {
					t.Errorf("leader of t-%d after the drain of broker %d: got %d, want another broker", n, id, p.Leader)
				}
			}

			node.stop()
			fs := node.fs
			net.lose(id)
			back := net.start(t, id, fs, 1, 2, 3)
			up(t, back)
			for n := range int32(3) {
				net.fetch(t, "t", n, id)
			}
		}

		awaitImage(t, net.nodes[1], "the preferred leaders", func(img *metadata.Image) bool {
			for _, p := range img.Topic("t").Partitions {
				if p.Leader != p.Replicas[0] {
					return false
				}
			}
			return true
		})
	})
}

// A broker that gets no responses turns its clients away, and serves them again once it is answered.
func TestBrokerLifecycle_a_broker_leads_nothing_while_it_has_no_lease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, c, other := threeAndController(t)
		c.assign("t", []int32{other.NodeID()})
		awaitTopic(t, other, "t")
		p := other.partition("t", 0)
		testkit.Check(t, p.Serving())

		net.cutOff(other.NodeID(), true)
		time.Sleep(1500 * time.Millisecond)
		expect.ErrorIs(t, "Serving 1.5 s after the broker was cut off", p.Serving(), nil)

		time.Sleep(time.Second)
		expect.ErrorIs(t, "Serving after the lease has expired", p.Serving(), replica.ErrNotLeader)
		_, err := p.Read(replica.ReadRequest{CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
		expect.ErrorIs(t, "read after the lease has expired", err, replica.ErrNotLeader)
		// The broker can't know yet that it is fenced.
		expect.Equal(t, "leader in the broker's own metadata", other.Image().Partition("t", 0).Leader, other.NodeID())
		expect.Equal(t, "broker's own state", other.brokerState(), quorum.BrokerUnfenced)

		net.reconnectAll()
		time.Sleep(3 * time.Second)
		expect.ErrorIs(t, "Serving after the broker is connected again", p.Serving(), nil)
	})
}

// fetch makes a broker fetch everything from a partition's leader, so that it gets in sync.
func (n *testNet) fetch(t testing.TB, topic string, partition, id int32) {
	t.Helper()
	img := n.controller(t).Image()
	info := img.Partition(topic, partition)
	if info.Leader == id {
		return
	}
	leader := n.nodes[info.Leader]
	awaitUnfenced(t, leader, id)
	_, err := leader.partition(topic, partition).ReadAsReplica(replica.ReplicaRead{
		ReplicaID: id, ReplicaEpoch: leader.Image().Broker(id).Epoch, MaxBytes: 1, CurrentLeaderEpoch: info.LeaderEpoch,
		LastFetchedEpoch: -1,
	})
	testkit.Check(t, err)
	awaitImage(t, leader, fmt.Sprintf("broker %d in the ISR of %s-%d", id, topic, partition),
		func(img *metadata.Image) bool { return slices.Contains(img.Partition(topic, partition).ISR, id) })
}

// assign creates a topic whose partitions have the given replicas.
func (n *testNode) assign(name string, replicas ...[]int32) {
	n.t.Helper()
	topic := metadata.NewTopic{Name: name, Partitions: -1, ReplicationFactor: -1}
	for i, r := range replicas {
		topic.Assignment = append(topic.Assignment, metadata.ReplicaAssignment{Partition: int32(i), Replicas: r})
	}
	made := n.do(metadata.CreateTopics{Topics: []metadata.NewTopic{topic}}).([]metadata.CreatedTopic)
	if made[0].Err != nil {
		n.t.Fatalf("creating topic %s: %v", name, made[0].Err)
	}
}

// brokerState returns this broker's lifecycle state. A standalone node is always unfenced.
func (n *Node) brokerState() quorum.BrokerState {
	if n.lifecycle == nil {
		return quorum.BrokerUnfenced
	}
	n.lifecycle.mu.Lock()
	defer n.lifecycle.mu.Unlock()
	return n.lifecycle.core.State()
}
