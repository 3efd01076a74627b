package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// The first controller is elected at once, and the others ask it at once for what is committed.
func TestQuorum_forms_without_waiting_for_a_timer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now() // on synctest's clock
		threeAndController(t)
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("three nodes were up after %v", took)
		}
	})
}

func TestQuorum_continues_without_its_controller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, c, other := threeAndController(t)
		first, err := other.NextProducerID(context.Background())
		testkit.Check(t, err)
		began := time.Now() // on synctest's clock
		fs := net.kill(c.NodeID())
		for range metadata.ProducerIDBlock {
			id, err := other.NextProducerID(context.Background())
			if err != nil || id <= first {
				t.Fatal(id, err)
			}
		}
		next := net.controller(t)
		if next.NodeID() == c.NodeID() {
			t.Error("the dead node leads")
		}
		awaitImage(t, next, "fenced", func(img *metadata.Image) bool { return img.Broker(c.NodeID()).Fenced })
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("a lost controller was replaced, and its broker fenced, after %v", took)
		}
		back := net.start(t, c.NodeID(), fs, 1, 2, 3)
		up(t, back)
		if got, want := back.Image().Index, next.Image().Index; got != want {
			t.Errorf("index %d, not %d", got, want)
		}
	})
}

// A controller that has stopped may still answer for a while, as its process ends later.
func TestQuorum_a_controller_that_has_stopped_sends_others_to_the_next_one(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, c, other := threeAndController(t)
		c.stop()
		requested := make(chan error)
		go func() {
			_, err := other.NextProducerID(context.Background())
			requested <- err
		}()
		time.Sleep(50 * time.Millisecond) // on synctest's clock: it has asked, and keeps asking
		net.lose(c.NodeID())
		if err := <-requested; err != nil {
			t.Error(err)
		}
	})
}

// Once in a few runs two voters stand for election at the same moment. The split vote must not cost another
// election timeout.
func TestQuorum_an_unresponsive_controller_is_replaced_soon(t *testing.T) {
	for range 50 {
		synctest.Test(t, func(t *testing.T) {
			net, c, other := threeAndController(t)
			began := time.Now() // on synctest's clock
			net.mu.Lock()
			net.cut[c.NodeID()] = true
			net.mu.Unlock()
			awaitImage(t, other, "fenced", func(img *metadata.Image) bool { return img.Broker(c.NodeID()).Fenced })
			if took := time.Since(began); took > 3*time.Second {
				t.Errorf("fenced after %v", took)
			}
			if c.mayLead() {
				t.Error("the silent broker still thinks that it may lead")
			}
			net.mu.Lock()
			clear(net.cut)
			net.mu.Unlock()
			awaitImage(t, c, "back", func(img *metadata.Image) bool { return !img.Broker(c.NodeID()).Fenced })
		})
	}
}

func TestJoin_assigns_node_IDs_and_rejects_those_in_use(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		seed := net.start(t, 1, newMem(), 1)
		up(t, seed)
		if q := seed.Quorum(); !slices.Equal(q.Voters, []int32{1}) {
			t.Fatal(q)
		}
		join := func(wish int32, dir byte) JoinResponse {
			t.Helper()
			a, err := seed.Join(context.Background(), JoinRequest{NodeID: wish, Directory: metadata.TopicID{15: dir},
				Internal: "127.0.0.1:1"})
			testkit.Check(t, err)
			if a.ClusterID != "the-cluster-of-the-test" || !slices.Equal(a.Voters, []int32{1}) {
				t.Fatal(a)
			}
			return a
		}
		if a := join(-1, 2); a.NodeID != 2 {
			t.Fatal("allotted", a)
		}
		if a := join(-1, 2); a.NodeID != 2 {
			t.Fatal("allotted twice", a)
		}
		if a := join(3, 3); a.NodeID != 3 {
			t.Fatal("wished", a)
		}
		two, three := net.start(t, 2, newMem(), 1), net.start(t, 3, newMem(), 1)
		up(t, two, three)
		awaitQuorum(t, three, "of three", func(q quorum.Quorum) bool { return len(q.Voters) == 3 })
		if q := three.Quorum(); len(q.Voters) != 3 || len(q.Learners) != 0 {
			t.Errorf("the quorum didn't grow: %+v", q)
		}
		if _, err := seed.Join(context.Background(),
			JoinRequest{NodeID: 3, Directory: metadata.TopicID{15: 9}}); !errors.Is(err, ErrNodeIDTaken) {
			t.Errorf("the id of a living broker was given to another directory: %v", err)
		}
		seed.do(metadata.UnregisterBroker{BrokerID: 1})
		if _, err := seed.Join(context.Background(),
			JoinRequest{NodeID: 1, Directory: metadata.TopicID{15: 9}, New: true}); !errors.Is(err, ErrNodeIDTaken) {
			t.Errorf("the controller's id was given to another directory: %v", err)
		}
		// A node that returns without its data has forgotten its votes, so it joins as a new one.
		net.kill(3)
		awaitImage(t, seed, "fenced", func(img *metadata.Image) bool { return img.Broker(3).Fenced })
		if a, err := two.Join(context.Background(),
			JoinRequest{NodeID: 3, Directory: metadata.TopicID{15: 9}, New: true}); err != nil || a.NodeID != 3 {
			t.Fatal(a, err)
		}
		if q, err := seed.DescribeQuorum(context.Background()); err != nil || !slices.Equal(q.Learners, []int32{3}) ||
			len(q.Voters) != 2 {
			t.Errorf("the quorum: %+v, %v", q, err)
		}
	})
}

// grown returns a quorum of three voters that began with node 1 alone.
func grown(t testing.TB, net *testNet) (a, b, c *testNode) {
	t.Helper()
	a = net.start(t, 1, newMem(), 1)
	up(t, a)
	for id := range int32(2) {
		if _, err := a.Join(context.Background(), JoinRequest{NodeID: id + 2, Directory: metadata.TopicID{15: byte(id + 2)},
			Internal: "127.0.0.1:1"}); err != nil {
			t.Fatal(err)
		}
	}
	b, c = net.start(t, 2, newMem(), 1), net.start(t, 3, newMem(), 1)
	up(t, b, c)
	for _, n := range []*testNode{a, b, c} {
		awaitQuorum(t, n, "of three", func(q quorum.Quorum) bool { return len(q.Voters) == 3 })
	}
	return a, b, c
}

// The first node of a cluster once was the only voter. When it returns, it must not act as such, whoever else is there,
// and what the others have decided meanwhile must stay.
func TestQuorum_the_first_node_of_a_cluster_that_grew_comes_back_as_one_of_three(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		_, b, c := grown(t, net)
		fs := net.kill(1)
		next := net.controller(t)
		awaitImage(t, next, "fenced", func(img *metadata.Image) bool { return img.Broker(1).Fenced })
		net.mu.Lock()
		net.cut[1] = true
		net.mu.Unlock()
		back := net.start(t, 1, fs, 1)
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if q := back.Quorum(); q.LeaderID == 1 || len(q.Voters) != 3 {
				t.Fatalf("alone it goes by %+v", q)
			}
		}
		net.mu.Lock()
		clear(net.cut)
		net.mu.Unlock()
		up(t, back)
		for _, n := range []*testNode{b, c} {
			awaitImage(t, n, "back", func(img *metadata.Image) bool { return !img.Broker(1).Fenced })
		}
	})
}

// A node that joined a cluster and became a voter is still one after a restart, though its log begins with
// other voters.
func TestQuorum_joined_nodes_continue_without_the_first_node(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		grown(t, net)
		net.kill(1)
		disks := []vfs.FS{net.kill(2), net.kill(3)}
		b, c := net.start(t, 2, disks[0], 1), net.start(t, 3, disks[1], 1)
		next := net.controller(t)
		up(t, b, c)
		awaitImage(t, next, "fenced", func(img *metadata.Image) bool { return img.Broker(1).Fenced })
	})
}

// While a node was suspended, another one took over its ID. The old node isn't let in again, even if the new one is
// away, and ends.
func TestRejoin_a_node_that_was_replaced_exits(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		one, _, old := three(t, net)
		net.mu.Lock()
		net.cut[3] = true
		net.answers = func(_ int32, request []byte) ([]byte, error, bool) {
			return one.Call(context.Background(), 3, request), nil, request[0] == callJoin
		}
		net.mu.Unlock()
		awaitImage(t, one, "fenced", func(img *metadata.Image) bool { return img.Broker(3).Fenced })
		other := metadata.RegisterBroker{Broker: metadata.BrokerInfo{ID: 3, Directory: metadata.TopicID{15: 9},
			Incarnation: metadata.TopicID{15: 9}}}
		one.do(other)
		select {
		case err := <-old.done:
			if old.stopped = true; !errors.Is(err, ErrNodeIDTaken) {
				t.Error(err)
			}
			if err := old.manager.Close(); err != nil {
				t.Error(err)
			}
		case <-time.After(time.Minute): // on synctest's clock
			t.Error("it goes on")
		}
	})
}

// A voter's broker was unregistered, and a new node without data gets its ID. The new node must not vote in its place,
// since it doesn't know what the voter has stored.
func TestJoin_a_new_node_is_not_the_voter_that_was_unregistered(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		one, _, _ := three(t, net)
		net.kill(3)
		net.controller(t)
		one.do(metadata.UnregisterBroker{BrokerID: 3})
		quorum := func() quorum.Quorum {
			t.Helper()
			q, err := one.DescribeQuorum(t.Context())
			testkit.Check(t, err)
			return q
		}
		join := func(r JoinRequest) {
			t.Helper()
			if a, err := one.Join(t.Context(), r); err != nil || a.NodeID != 3 {
				t.Fatal(a, err)
			}
		}
		join(JoinRequest{NodeID: 3, Directory: metadata.TopicID{15: 3}})
		if q := quorum(); !slices.Contains(q.Voters, 3) {
			t.Errorf("the voter itself lost its vote: %+v", q)
		}
		for range 2 { // asked again, since the first response may be lost
			join(JoinRequest{NodeID: 3, Directory: metadata.TopicID{15: 9}, New: true})
			if q := quorum(); !slices.Equal(q.Learners, []int32{3}) || len(q.Voters) != 2 {
				t.Errorf("%+v", q)
			}
		}
		up(t, net.start(t, 3, newMem(), 1, 2, 3))
	})
}

// A follower was away for so long that the entries it needs are gone. It gets a snapshot, and carries out what has
// changed in between.
func TestQuorum_a_snapshot_brings_a_node_up_to_date(t *testing.T) {
	testkit.SlowInRace(t)
	synctest.Test(t, func(t *testing.T) {
		net, c, away := threeAndController(t)
		c.create("gone", 2)
		awaitImage(t, away, "told of a topic", func(img *metadata.Image) bool { return img.Topic("gone") != nil })
		net.mu.Lock()
		net.cut[away.NodeID()] = true
		net.mu.Unlock()
		awaitImage(t, c, "fenced", func(img *metadata.Image) bool { return img.Broker(away.NodeID()).Fenced })
		c.remove("gone")
		c.create("new", 3)
		for i := range quorum.MaxSnapshotEntries + quorum.KeptEntries + 10 {
			c.configure(metadata.ConfigResource{Type: metadata.ResourceBroker}, "log.retention.ms", fmt.Sprint(i+100_000))
		}
		net.mu.Lock()
		clear(net.cut)
		net.mu.Unlock()
		awaitImage(t, away, "up to date", func(img *metadata.Image) bool { return img.Index >= c.Image().Index })
		if away.Image().Topic("gone") != nil || away.Image().Topic("new") == nil {
			t.Error("the snapshot's topics are others")
		}
		if _, err := away.Partition("gone", 0); !errors.Is(err, replica.ErrUnknownTopicOrPartition) {
			t.Error("a deleted partition lives on", err)
		}
	})
}

func TestQuorum_a_voter_that_lost_power_comes_back_whatever_the_durability(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		voters := []int32{1, 2, 3}
		for _, id := range voters {
			net.start(t, id, vfs.NewMem(vfs.MemOptions{TrackSync: true}), voters...)
		}
		up(t, net.nodes[1], net.nodes[2], net.nodes[3])
		c := net.controller(t)
		away := c.NodeID()%3 + 1
		for i := range 10 {
			c.create(fmt.Sprint("t", i), 1)
		}
		index := c.Image().Index
		awaitImage(t, net.nodes[away], "up to date", func(img *metadata.Image) bool { return img.Index >= index })
		left := net.kill(away).(*vfs.Mem).Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})
		if img, err := quorum.ReadImage(left.Clone(), "/data", away); err != nil || img.Index < index {
			t.Fatalf("it had acknowledged entry %d and ends with entry %d: %v", index, img.Index, err)
		}
		up(t, net.start(t, away, left, voters...))
	})
}

// An older copy of a voter's directory was restored, or its disk ignored syncs.
func TestQuorum_a_voter_whose_log_lost_entries_is_repaired(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		three(t, net)
		c := net.controller(t)
		away := c.NodeID()%3 + 1
		old := net.nodes[away].fs.(*vfs.Mem).Clone()
		c.create("a", 1)
		index := c.Image().Index
		awaitImage(t, net.nodes[away], "up to date", func(img *metadata.Image) bool { return img.Index >= index })
		net.kill(away)
		back := net.start(t, away, old, 1, 2, 3)
		up(t, back)
		awaitImage(t, back, "up to date", func(img *metadata.Image) bool { return img.Topic("a") != nil })
		awaitQuorum(t, c, "of three again", func(q quorum.Quorum) bool { return len(q.Voters) == 3 })
	})
}
