package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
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
			t.Fatalf("node %d isn't one of the cluster", n.NodeID())
		}
	}
}

// join lets a broker into the cluster and starts it.
func (n *testNet) join(t testing.TB, at *testNode, id int32) *testNode {
	t.Helper()
	a, err := at.Join(t.Context(), JoinRequest{NodeID: id, Directory: metadata.TopicID{15: byte(id)}, Internal: "i:1",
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
		if len(img.Brokers()) != 2 || len(img.Controllers()) != 3 || img.Controller(2).Internal != "127.0.0.1:9095" {
			t.Errorf("%d brokers, %d controllers", len(img.Brokers()), len(img.Controllers()))
		}
		for _, p := range img.Topic("t").Partitions {
			if !slices.Contains(p.Replicas, 11) || !slices.Contains(p.Replicas, 12) || len(p.ISR) == 0 {
				t.Errorf("%+v", p)
			}
		}
		if q := b.Quorum(); !slices.Equal(q.Voters, []int32{1, 2, 3}) || !slices.Equal(q.Learners, []int32{11, 12}) {
			t.Errorf("%+v", q)
		}
		if _, err := controllers[0].Partition("t", 0); err == nil {
			t.Error("a controller hosts a partition")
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
				t.Errorf("without node %d there was no controller for %v", id, took)
			}
			if epoch == next.Quorum().LeaderEpoch && next.NodeID() == id {
				t.Errorf("node %d still leads", id)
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
		if err := c.Drain(t.Context()); err != nil {
			t.Error(err)
		}
		if next := net.controller(t); next == c || next.NodeID() > 10 || time.Since(began) > 50*time.Millisecond {
			t.Errorf("node %d leads after %v", next.NodeID(), time.Since(began))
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
		awaitQuorum(t, brokers[2], "of three", func(q quorum.Quorum) bool { return len(q.Voters) == 3 })
		fs := net.kill(1)
		if next := net.controller(t); next.NodeID() < 10 {
			t.Errorf("node %d leads", next.NodeID())
		}
		time.Sleep(5 * time.Second)
		for _, b := range brokers {
			if !b.mayLead() {
				t.Errorf("broker %d has no lease", b.NodeID())
			}
		}
		registered(t, net.start(t, 1, fs, 1))
	})
}

// A controller's machine is replaced by an empty one. From then on the ID is the new one's, and its votes are, too.
func TestControllerOnly_an_empty_replacement_takes_over_the_node_ID_and_later_the_vote(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		controllers, a, _ := apart(t, net)
		fresh := metadata.TopicID{15: 99}
		join := JoinRequest{NodeID: 3, Directory: fresh, Internal: "i:3", New: true}
		if _, err := a.Join(t.Context(), join); !errors.Is(err, ErrNodeIDTaken) {
			t.Errorf("the id of a running controller was given away: %v", err)
		}
		former := net.kill(3)
		time.Sleep(5 * time.Second)
		var voters []int32
		for range 2 { // asked again, since the first response may be lost
			response, err := a.Join(t.Context(), join)
			testkit.Check(t, err)
			voters = response.Voters
		}
		if c := a.Image().Controller(3); c == nil || c.Directory != fresh {
			t.Errorf("the id still belongs to the former one: %+v", c)
		}
		if q := controllers[0].Quorum(); !slices.Contains(q.Learners, 3) {
			t.Errorf("the new one has the former one's vote: %+v", q)
		}
		config := net.config
		net.config = func(c *Config) {
			config(c)
			c.JoinedExisting, c.Directory = true, fresh
		}
		registered(t, net.start(t, 3, newMem(), voters...))
		awaitQuorum(t, a, "of three", func(q quorum.Quorum) bool { return slices.Equal(q.Voters, []int32{1, 2, 3}) })
		net.kill(3)
		net.config = config
		old := net.start(t, 3, former, 1, 2, 3)
		select {
		case err := <-old.done:
			if old.stopped = true; err == nil {
				t.Error("the former controller ended without an error")
			}
			_ = old.manager.Close()
		case <-time.After(time.Minute): // on synctest's clock
			t.Error("the former controller goes on")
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
		if rejected.stopped = true; err == nil || !strings.Contains(err.Error(), "still has replicas") {
			t.Errorf("%v", err)
		}
		if err := rejected.manager.Close(); err != nil {
			t.Error(err)
		}
		net.lose(3)
		a.do(metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: new("t")}}})
		registered(t, restart(rejected.fs.(*vfs.Mem).Clone()))
		awaitImage(t, a, "without broker 3", func(img *metadata.Image) bool {
			return img.Broker(3) == nil && img.Controller(3) != nil
		})
		net.config = nil
		up(t, net.start(t, 3, net.kill(3), 1, 2, 3))
		if img := a.Image(); img.Broker(3) == nil || img.Controller(3) != nil {
			t.Error("the node isn't both again")
		}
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
		if old.stopped = true; !errors.Is(err, ErrNodeIDTaken) || !strings.Contains(err.Error(), "earlier cluster") {
			t.Errorf("the old broker ended with %v", err)
		}
		if err := old.manager.Close(); err != nil {
			t.Error(err)
		}
		net.lose(11)
		if q := controllers[0].Quorum(); len(q.Learners) > 0 || q.LeaderID < 0 {
			t.Errorf("%+v", q)
		}
	})
}
