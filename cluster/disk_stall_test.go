package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// hang blocks the changes to a node's files whose name contains part, for a duration of virtual time.
func hang(n *testNode, part string, d time.Duration) {
	until := time.Now().Add(d)
	n.fs.(*vfs.Mem).SetFault(func(op vfs.Op) error {
		if op.Kind != vfs.OpRead && strings.Contains(op.Name, part) {
			time.Sleep(time.Until(until))
		}
		return nil
	})
}

// changeMetadata commits a change in the background.
func changeMetadata(t *testing.T, n *testNode) {
	go func() { _, _ = n.Do(t.Context(), metadata.AllocateProducerIDs{}) }()
}

func TestDiskStall_a_brief_stall_costs_no_lease(t *testing.T) {
	for name, offset := range map[string]int32{"on the controller": 0, "on another broker": 1} {
		t.Run(name, func(t *testing.T) {
			withNet(t, func(t *testing.T, net *testNet) {
				three(t, net)
				c := net.controller(t)
				time.Sleep(time.Second)
				epoch := c.Quorum().LeaderEpoch

				hang(net.nodes[(c.NodeID()-1+offset)%3+1], quorum.MetadataTopic, 3*time.Second)
				changeMetadata(t, c)
				for range 100 {
					time.Sleep(50 * time.Millisecond)
					for id, n := range net.nodes {
						expect.RequireEqual(t, fmt.Sprintf("whether broker %d has a lease", id), n.mayLead(), true)
						expect.RequireEqual(t, fmt.Sprint("controller epoch on node ", id), n.Quorum().LeaderEpoch, epoch)
					}
				}
			})
		})
	}
}

func TestDiskStall_a_hanging_disk_is_failed_over_and_comes_back(t *testing.T) {
	for _, c := range []struct {
		name, files string
		controller  bool
	}{
		{"a partition on a broker", "/t-0/", false},
		{"a partition on the controller", "/t-0/", true},
		{"the metadata log on a broker", quorum.MetadataTopic, false},
		{"the metadata log on the controller", quorum.MetadataTopic, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			withNet(t, func(t *testing.T, net *testNet) {
				var disconnects atomic.Int32
				net.config = func(c *Config) { c.DisconnectClients = func() { disconnects.Add(1) } }
				three(t, net)
				victim := net.controller(t)
				if !c.controller {
					victim = net.nodes[victim.NodeID()%3+1]
				}
				id := victim.NodeID()
				other := net.nodes[id%3+1]
				victim.do(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "t", Partitions: -1, ReplicationFactor: -1,
					Assignment: []metadata.ReplicaAssignment{{Replicas: []int32{id}}}}}})
				time.Sleep(time.Second)

				hang(victim, c.files, 10*time.Second)
				holdBackApply(victim, 10*time.Second+time.Millisecond)
				changeMetadata(t, other)
				p := victim.partition("t", 0)
				go func() { _, _ = p.Append(replica.AppendRequest{Batch: testBatch("a"), Acks: 1}) }()
				time.Sleep(9 * time.Second)
				q, err := other.DescribeQuorum(context.Background())
				testkit.Check(t, err)
				_, stalled := victim.DiskStall()
				expect.Equal(t, "whether the disk counts as stalled after 9 s", stalled, true)
				expect.Equal(t, "whether the broker is fenced after 9 s", other.Image().Broker(id).Fenced, true)
				expect.Equal(t, "brokers with stalled disks after 9 s", q.StalledDisks, []int32{id})
				if q.LeaderID == id {
					t.Errorf("controller after 9 s: got node %d, whose disk hangs, want another one", id)
				}
				expect.Equal(t, "lease status after 9 s", victim.LeaseStatus(), quorum.LeaseFenced)
				expect.Equal(t, "disconnects of the clients after 9 s", disconnects.Load(), 1)

				time.Sleep(4 * time.Second)
				_, stalled = victim.DiskStall()
				expect.Equal(t, "whether the disk counts as stalled 3 s after its return", stalled, false)
				expect.Equal(t, "whether the broker is fenced 3 s after its disk's return", other.Image().Broker(id).Fenced, false)
			})
		})
	}
}

func TestDiskStall_a_broker_is_not_unfenced_before_it_has_applied_its_fencing(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		three(t, net)
		victim := net.controller(t)
		id := victim.NodeID()
		other := net.nodes[id%3+1]
		time.Sleep(time.Second)

		hang(victim, quorum.MetadataTopic, 10*time.Second)
		holdBackApply(victim, 20*time.Second)
		changeMetadata(t, other)
		awaitFenced(t, other, id)

		fencing := other.Image().Index
		for victim.Image().Index < fencing {
			if victim.mayLead() && !other.Image().Broker(id).Fenced {
				t.Fatalf("the broker may lead with the metadata at index %d, but was fenced at %d", victim.Image().Index, fencing)
			}
			time.Sleep(100 * time.Millisecond)
		}
		awaitUnfenced(t, other, id)
	})
}

// holdBackApply keeps a node from applying more than one metadata change for a duration. Applying one to a partition
// whose append hangs would wait for a mutex, during which virtual time does not advance.
func holdBackApply(n *testNode, d time.Duration) {
	var until time.Time
	n.Subscribe(func(metadata.Delta, *metadata.Image) { time.Sleep(time.Until(until)) })
	until = time.Now().Add(d)
}

func TestElection_succeeds_with_slow_disks(t *testing.T) {
	for _, fsync := range []time.Duration{400 * time.Millisecond, 500 * time.Millisecond, time.Second} {
		t.Run(fsync.String(), func(t *testing.T) {
			withNet(t, func(t *testing.T, net *testNet) {
				three(t, net)
				old := net.controller(t).NodeID()
				survivor := net.nodes[old%3+1]
				for id, n := range net.nodes {
					if id != old {
						n.fs.(*vfs.Mem).SetFault(func(op vfs.Op) error {
							if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
								time.Sleep(fsync)
							}
							return nil
						})
						defer n.fs.(*vfs.Mem).SetFault(nil)
					}
				}

				start := time.Now()
				net.kill(old)
				awaitFenced(t, survivor, old)
				took := time.Since(start) // on synctest's clock
				t.Logf("failed over after %v", took)
				if took > 8*fsync {
					t.Errorf("time for the failover: got %v, want at most %v", took, 8*fsync)
				}
			})
		})
	}
}

func TestExit_of_a_former_process_fences_no_broker(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		net.config = func(c *Config) { c.Instance = 100 + uint64(c.NodeID) }
		three(t, net)
		c := net.controller(t)
		other := c.NodeID()%3 + 1

		c.Lost(quorum.ProcessExit{Node: other, Instance: 7, Replaced: true})
		time.Sleep(time.Second)
		expect.RequireEqual(t, "fencings after the exit of a former process", c.ControllerCounts().Fencings, 0)

		c.Lost(quorum.ProcessExit{Node: other, Instance: 100 + uint64(other)})
		time.Sleep(time.Second)
		expect.Equal(t, "fencings after the exit of the current process", c.ControllerCounts().Fencings, 1)
	})
}

func TestLease_without_one_a_leader_rejects_producers_and_serves_followers(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		leader, _, _ := three(t, net)
		leader.do(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "t", Partitions: -1, ReplicationFactor: -1,
			Assignment: []metadata.ReplicaAssignment{{Replicas: []int32{1, 2, 3}}}}}})
		time.Sleep(time.Second)
		p := leader.partition("t", 0)
		mustAppend(t, p, "a")

		net.cutOff(1, true)
		time.Sleep(3 * time.Second)
		if _, err := p.Append(replica.AppendRequest{Batch: testBatch("b"), Acks: 1}); err == nil {
			t.Error("append without a lease: got no error, want one")
		}
		expect.Equal(t, "lease status", leader.LeaseStatus(), quorum.LeaseExpired)

		r, err := p.ReadAsReplica(replica.ReplicaRead{ReplicaID: 2, ReplicaEpoch: -1, MaxBytes: 1 << 20,
			LastFetchedEpoch: -1})
		expect.RequireNoError(t, "follower's fetch without a lease", err)
		defer r.Records.Release()
		expect.Equal(t, "next offset after the follower's fetch", r.Records.Next, 1)
	})
}
