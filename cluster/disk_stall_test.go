package cluster

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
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
						if !n.mayLead() || n.Quorum().LeaderEpoch != epoch {
							t.Fatalf("broker %d: lease %v, quorum %+v", id, n.mayLead(), n.Quorum())
						}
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
				if !stalled || !other.Image().Broker(id).Fenced || !slices.Equal(q.StalledDisks, []int32{id}) ||
					q.LeaderID == id || victim.LeaseStatus() != quorum.LeaseFenced || disconnects.Load() != 1 {
					t.Errorf("after 9 s: stalled %v, broker %+v, quorum %+v, standing %v, %d disconnects", stalled,
						other.Image().Broker(id), q, victim.LeaseStatus(), disconnects.Load())
				}
				time.Sleep(4 * time.Second)
				if _, stalled := victim.DiskStall(); stalled || other.Image().Broker(id).Fenced {
					t.Errorf("3 s after the disk came back: stalled %v, broker %+v", stalled, other.Image().Broker(id))
				}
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
		awaitImage(t, other, "fenced", func(img *metadata.Image) bool { return img.Broker(id).Fenced })
		fencing := other.Image().Index
		for victim.Image().Index < fencing {
			if victim.mayLead() && !other.Image().Broker(id).Fenced {
				t.Fatalf("the broker may lead with the metadata at index %d, but was fenced at %d", victim.Image().Index, fencing)
			}
			time.Sleep(100 * time.Millisecond)
		}
		awaitImage(t, other, "unfenced", func(img *metadata.Image) bool { return !img.Broker(id).Fenced })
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
				awaitImage(t, survivor, "fenced", func(img *metadata.Image) bool { return img.Broker(old).Fenced })
				took := time.Since(start) // on synctest's clock
				t.Logf("failed over after %v", took)
				if took > 8*fsync {
					t.Errorf("failed over after %v", took)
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
		if n := c.ControllerCounts().Fencings; n != 0 {
			t.Fatalf("%d fencings", n)
		}
		c.Lost(quorum.ProcessExit{Node: other, Instance: 100 + uint64(other)})
		time.Sleep(time.Second)
		if n := c.ControllerCounts().Fencings; n != 1 {
			t.Errorf("%d fencings after the exit of the current process", n)
		}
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
		net.mu.Lock()
		net.cut[1] = true
		net.mu.Unlock()
		time.Sleep(3 * time.Second)
		if _, err := p.Append(replica.AppendRequest{Batch: testBatch("b"), Acks: 1}); err == nil ||
			leader.LeaseStatus() != quorum.LeaseExpired {
			t.Errorf("append: %v, standing %v", err, leader.LeaseStatus())
		}
		r, err := p.ReadAsReplica(replica.ReplicaRead{ReplicaID: 2, ReplicaEpoch: -1, MaxBytes: 1 << 20,
			LastFetchedEpoch: -1})
		testkit.Check(t, err)
		defer r.Records.Release()
		if r.Records.Next != 1 {
			t.Errorf("the follower gets records up to offset %d", r.Records.Next)
		}
	})
}
