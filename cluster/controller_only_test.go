package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// controllersBelow makes all nodes whose ID is below limit controllers that are no brokers.
func (n *testNet) controllersBelow(t testing.TB, limit int32) {
	only := metadatatest.Static(t, "process.roles", "controller")
	n.config = func(c *Config) {
		if c.NodeID < limit {
			c.Static = only
		} else {
			c.JoinedExisting = true
		}
	}
}

// registered waits until controllers that are no brokers are part of the cluster.
func registered(t testing.TB, nodes ...*testNode) {
	t.Helper()
	for _, n := range nodes {
		select {
		case <-n.Ready():
		case <-time.After(time.Minute): // on synctest's clock
			t.Fatalf("controller %d isn't ready after a minute; its quorum is %+v", n.NodeID(), n.Quorum())
		}
	}
}

// join lets a broker into the cluster and starts it.
func (n *testNet) join(t testing.TB, at *testNode, id int32) *testNode {
	t.Helper()
	a, err := at.Join(t.Context(), JoinRequest{NodeID: id, Directory: metadata.DirectoryID{15: byte(id)}, Internal: "i:1",
		New: true})
	testkit.Check(t, err)
	return n.start(t, id, newMem(), a.Voters...)
}

// apart starts three controllers and two brokers, the nodes 1 to 3 and 11 and 12.
func apart(t testing.TB, net *testNet) (controllers []*testNode, a, b *testNode) {
	t.Helper()
	net.controllersBelow(t, 10)
	for id := int32(1); id <= 3; id++ {
		controllers = append(controllers, net.start(t, id, newMem(), 1, 2, 3))
	}
	registered(t, controllers...)
	a, b = net.join(t, controllers[0], 11), net.join(t, controllers[1], 12)
	up(t, a, b)
	return controllers, a, b
}

func TestControllerOnly_votes_and_hosts_nothing(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		controllers, a, b := apart(t, net)
		a.do(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "t", Partitions: 4, ReplicationFactor: 2}}})
		time.Sleep(time.Minute)

		img := b.Image()
		expect.Equal(t, "brokers", len(img.Brokers()), 2)
		expect.RequireEqual(t, "controllers", len(img.Controllers()), 3)
		expect.Equal(t, "internal address of controller 2", img.Controller(2).Internal, "127.0.0.1:9095")
		for number, p := range img.Topic("t").Partitions {
			expect.Equal(t, fmt.Sprint("sorted replicas of t-", number), slices.Sorted(slices.Values(p.Replicas)),
				[]int32{11, 12})
			if len(p.ISR) == 0 {
				t.Errorf("ISR of t-%d: got none, want at least one replica", number)
			}
		}

		q := b.Quorum()
		expect.Equal(t, "voters", q.Voters, []int32{1, 2, 3})
		expect.Equal(t, "learners", q.Learners, []int32{11, 12})
		if _, err := controllers[0].Partition("t", 0); err == nil {
			t.Error("looking up t-0 on a controller: got no error, want one")
		}
	})
}

// Each node is killed and comes back. The brokers keep a controller all the time.
func TestControllerOnly_any_node_may_exit(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		apart(t, net)
		for _, id := range []int32{1, 2, 3, 11, 12} {
			epoch := net.controller(t).Quorum().LeaderEpoch
			began := time.Now() // on synctest's clock
			fs := net.kill(id)
			next := net.controller(t)
			if took := time.Since(began); took > 500*time.Millisecond {
				t.Errorf("time without a controller after node %d was killed: got %v, want at most 500ms", id, took)
			}
			if epoch == next.Quorum().LeaderEpoch && next.NodeID() == id {
				t.Errorf("controller after node %d was killed: got that node in the same epoch, want another one", id)
			}

			back := net.start(t, id, fs, 1, 2, 3)
			if id < 10 {
				registered(t, back)
			} else {
				up(t, back)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

// A controller that stops in order hands over first, so that nobody waits for an election.
func TestControllerOnly_hands_over_when_it_stops(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		apart(t, net)
		time.Sleep(5 * time.Second)
		c := net.controller(t)

		began := time.Now() // on synctest's clock
		expect.ErrorIs(t, "drain of the controller", c.Drain(t.Context()), nil)
		if next := net.controller(t); next == c || next.NodeID() > 10 {
			t.Errorf("controller after the drain of node %d: got node %d, want another dedicated one", c.NodeID(), next.NodeID())
		}
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("time for the handover: got %v, want at most 50ms", took)
		}
	})
}

// With a single controller, brokers vote, too, and go on without it.
func TestControllerOnly_the_only_controller_may_exit(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		net.controllersBelow(t, 10)
		one := net.start(t, 1, newMem(), 1)
		registered(t, one)
		brokers := []*testNode{net.join(t, one, 11), net.join(t, one, 12), net.join(t, one, 13)}
		up(t, brokers...)
		awaitThreeVoters(t, brokers[2])

		fs := net.kill(1)
		if next := net.controller(t); next.NodeID() < 10 {
			t.Errorf("controller after the dedicated one was killed: got node %d, want a broker", next.NodeID())
		}
		time.Sleep(5 * time.Second)
		for _, b := range brokers {
			expect.Equal(t, fmt.Sprintf("whether broker %d has a lease", b.NodeID()), b.mayLead(), true)
		}
		registered(t, net.start(t, 1, fs, 1))
	})
}

// A controller's machine is replaced by an empty one. From then on the ID is the new one's, and its votes are, too.
func TestControllerOnly_an_empty_replacement_takes_over_the_node_ID_and_later_the_vote(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		controllers, a, _ := apart(t, net)
		fresh := metadata.DirectoryID{15: 99}
		join := JoinRequest{NodeID: 3, Directory: fresh, Internal: "i:3", New: true}
		_, err := a.Join(t.Context(), join)
		expect.ErrorIs(t, "join with the ID of a running controller", err, ErrNodeIDTaken)

		former := net.kill(3)
		time.Sleep(5 * time.Second)
		var voters []int32
		for range 2 { // asked again, since the first response may be lost
			response, err := a.Join(t.Context(), join)
			testkit.Check(t, err)
			voters = response.Voters
		}
		if c := a.Image().Controller(3); c == nil || c.Directory != fresh {
			t.Errorf("controller 3 after the join: got %+v, want the directory %v", c, fresh)
		}
		if q := controllers[0].Quorum(); !slices.Contains(q.Learners, 3) {
			t.Errorf("learners after the join: got %v, want node 3 among them", q.Learners)
		}

		config := net.config
		net.config = func(c *Config) {
			config(c)
			c.JoinedExisting, c.Directory = true, fresh
		}
		registered(t, net.start(t, 3, newMem(), voters...))
		awaitQuorum(t, a, "the voters 1, 2 and 3",
			func(q quorum.Quorum) bool { return slices.Equal(q.Voters, []int32{1, 2, 3}) })

		net.kill(3)
		net.config = config
		old := net.start(t, 3, former, 1, 2, 3)
		select {
		case err := <-old.done:
			old.stopped = true
			if err == nil {
				t.Error("exit of the former controller: got no error, want one")
			}
			_ = old.manager.Close()
		case <-time.After(time.Minute): // on synctest's clock
			t.Error("the former controller still runs after a minute, want it to exit")
		}
	})
}

// A broker may become a controller alone only when it has no replicas left.
func TestControllerOnly_a_broker_becomes_one_only_without_replicas(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		a, _, _ := three(t, net)
		a.do(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "t", Partitions: 1, ReplicationFactor: 3}}})
		only := metadatatest.Static(t, "process.roles", "controller")
		restart := func(fs vfs.FS) *testNode {
			net.config = func(c *Config) { c.Static = only }
			return net.start(t, 3, fs, 1, 2, 3)
		}

		rejected := restart(net.kill(3))
		err := <-rejected.done
		rejected.stopped = true
		expect.ErrorContains(t, "exit of a controller that has replicas", err, "still has replicas")
		expect.ErrorIs(t, "closing its data directories", rejected.manager.Close(), nil)
		net.lose(3)

		a.do(metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: new("t")}}})
		registered(t, restart(rejected.fs.(*vfs.Mem).Clone()))
		awaitImage(t, a, "node 3 as a controller and not as a broker", func(img *metadata.Image) bool {
			return img.Broker(3) == nil && img.Controller(3) != nil
		})

		net.config = nil
		up(t, net.start(t, 3, net.kill(3), 1, 2, 3))
		img := a.Image()
		expect.Equal(t, "whether node 3 is a broker again", img.Broker(3) != nil, true)
		expect.Equal(t, "whether node 3 is still a dedicated controller", img.Controller(3) != nil, false)
	})
}

// All controllers have lost their data and form a cluster with the same ID. A broker of the former one has another log:
// it must not take part, and says why it ends.
func TestControllerOnly_a_broker_of_an_earlier_cluster_with_the_same_ID_exits(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		_, a, _ := apart(t, net)
		a.do(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "t", Partitions: 4, ReplicationFactor: 2}}})
		time.Sleep(time.Second)

		disk := net.kill(11)
		for _, id := range []int32{12, 1, 2, 3} {
			net.kill(id)
		}
		time.Sleep(time.Second)
		var controllers []*testNode
		for id := int32(1); id <= 3; id++ {
			controllers = append(controllers, net.start(t, id, newMem(), 1, 2, 3))
		}
		registered(t, controllers...)

		old := net.start(t, 11, disk)
		err := <-old.done
		old.stopped = true
		expect.ErrorIs(t, "exit of the old broker", err, ErrNodeIDTaken)
		expect.ErrorContains(t, "exit of the old broker", err, "belongs to another cluster with ID")
		expect.ErrorIs(t, "closing its data directories", old.manager.Close(), nil)

		net.lose(11)
		q := controllers[0].Quorum()
		expect.Equal(t, "learners of the new cluster", q.Learners, nil, cmpopts.EquateEmpty())
		if q.LeaderID < 0 {
			t.Errorf("controller of the new cluster: got none, want one; the quorum is %+v", q)
		}
	})
}

func TestControllerOnly_registers_whether_topics_may_be_deleted(t *testing.T) {
	for enable, want := range map[string]bool{"true": false, "false": true} {
		withNet(t, func(t *testing.T, net *testNet) {
			static := metadatatest.Static(t, "process.roles", "controller", "delete.topic.enable", enable)
			net.config = func(c *Config) { c.Static = static }
			controller := net.start(t, 1, newMem(), 1)
			registered(t, controller)
			expect.Equal(t, "deletion is forbidden with delete.topic.enable="+enable,
				controller.Image().Controller(1).ForbidsTopicDeletion, want)
		})
	}
}
