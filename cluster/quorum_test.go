package cluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// The first controller is elected at once, and the others ask it at once for what is committed.
func TestQuorum_forms_without_waiting_for_a_timer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now() // on synctest's clock
		threeAndController(t)
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("time until three nodes are up: got %v, want at most 50ms", took)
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
			expect.RequireNoError(t, "NextProducerID after the controller was killed", err)
			if id <= first {
				t.Fatalf("producer ID after the controller was killed: got %d, want more than %d", id, first)
			}
		}
		next := net.controller(t)
		if next.NodeID() == c.NodeID() {
			t.Errorf("controller after node %d was killed: got that node, want another one", c.NodeID())
		}
		awaitFenced(t, next, c.NodeID())
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("time to replace the controller and fence its broker: got %v, want at most 500ms", took)
		}

		back := net.start(t, c.NodeID(), fs, 1, 2, 3)
		up(t, back)
		expect.Equal(t, "metadata index of the restarted node", back.Image().Index, next.Image().Index)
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
		expect.ErrorIs(t, "NextProducerID during the controller's exit", <-requested, nil)
	})
}

// Once in a few runs two voters stand for election at the same moment. The split vote must not cost another
// election timeout.
func TestQuorum_an_unresponsive_controller_is_replaced_soon(t *testing.T) {
	for range 50 {
		synctest.Test(t, func(t *testing.T) {
			net, c, other := threeAndController(t)
			began := time.Now() // on synctest's clock
			net.cutOff(c.NodeID(), true)
			awaitFenced(t, other, c.NodeID())
			if took := time.Since(began); took > 3*time.Second {
				t.Errorf("time until the unresponsive broker is fenced: got %v, want at most 3s", took)
			}
			expect.Equal(t, "whether the unresponsive broker has a lease", c.mayLead(), false)

			net.reconnectAll()
			awaitUnfenced(t, c, c.NodeID())
		})
	}
}

func TestJoin_assigns_node_IDs_and_rejects_those_in_use(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		seed := net.start(t, 1, newMem(), 1)
		up(t, seed)
		expect.RequireEqual(t, "voters of the first node", seed.Quorum().Voters, []int32{1})

		join := func(wish int32, dir byte) JoinResponse {
			t.Helper()
			a, err := seed.Join(context.Background(), JoinRequest{NodeID: wish, Directory: metadata.DirectoryID{15: dir},
				Internal: "127.0.0.1:1"})
			testkit.Check(t, err)
			expect.RequireEqual(t, "cluster ID in the response", a.ClusterID, "the-cluster-of-the-test")
			expect.RequireEqual(t, "initial voters in the response", a.Voters, []int32{1})
			return a
		}
		expect.RequireEqual(t, "assigned node ID", join(-1, 2).NodeID, 2)
		expect.RequireEqual(t, "assigned node ID when the join is repeated", join(-1, 2).NodeID, 2)
		expect.RequireEqual(t, "node ID of a node that requests one", join(3, 3).NodeID, 3)

		two, three := net.start(t, 2, newMem(), 1), net.start(t, 3, newMem(), 1)
		up(t, two, three)
		awaitThreeVoters(t, three)
		q := three.Quorum()
		expect.Equal(t, "voters after two joins", len(q.Voters), 3)
		expect.Equal(t, "learners after two joins", q.Learners, nil, cmpopts.EquateEmpty())

		_, err := seed.Join(context.Background(), JoinRequest{NodeID: 3, Directory: metadata.DirectoryID{15: 9}})
		expect.ErrorIs(t, "join of another directory with the ID of a running broker", err, ErrNodeIDTaken)
		seed.do(metadata.UnregisterBroker{BrokerID: 1})
		_, err = seed.Join(context.Background(), JoinRequest{NodeID: 1, Directory: metadata.DirectoryID{15: 9}, New: true})
		expect.ErrorIs(t, "join of another directory with the controller's ID", err, ErrNodeIDTaken)

		// A node that returns without its data has forgotten its votes, so it joins as a new one.
		net.kill(3)
		awaitFenced(t, seed, 3)
		a, err := two.Join(context.Background(), JoinRequest{NodeID: 3, Directory: metadata.DirectoryID{15: 9}, New: true})
		expect.RequireNoError(t, "join of node 3 without its data", err)
		expect.RequireEqual(t, "node ID of node 3 without its data", a.NodeID, 3)
		q = seed.describeQuorum()
		expect.Equal(t, "learners after that join", q.Learners, []int32{3})
		expect.Equal(t, "voters after that join", len(q.Voters), 2)
	})
}

// grown returns a quorum of three voters that began with node 1 alone.
func grown(t testing.TB, net *testNet) (a, b, c *testNode) {
	t.Helper()
	a = net.start(t, 1, newMem(), 1)
	up(t, a)
	for id := range int32(2) {
		if _, err := a.Join(context.Background(), JoinRequest{NodeID: id + 2,
			Directory: metadata.DirectoryID{15: byte(id + 2)}, Internal: "127.0.0.1:1"}); err != nil {
			t.Fatal(err)
		}
	}
	b, c = net.start(t, 2, newMem(), 1), net.start(t, 3, newMem(), 1)
	up(t, b, c)
	for _, n := range []*testNode{a, b, c} {
		awaitThreeVoters(t, n)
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
		awaitFenced(t, next, 1)

		net.cutOff(1, true)
		back := net.start(t, 1, fs, 1)
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if q := back.Quorum(); q.LeaderID == 1 || len(q.Voters) != 3 {
				t.Fatalf("quorum of the first node while it is cut off: got %+v, want three voters and not itself as leader", q)
			}
		}

		net.reconnectAll()
		up(t, back)
		for _, n := range []*testNode{b, c} {
			awaitUnfenced(t, n, 1)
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
		awaitFenced(t, next, 1)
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
		awaitFenced(t, one, 3)

		other := metadata.RegisterBroker{Broker: metadata.BrokerInfo{ID: 3, Directory: metadata.DirectoryID{15: 9},
			Incarnation: metadata.IncarnationID{15: 9}}}
		one.do(other)
		select {
		case err := <-old.done:
			old.stopped = true
			expect.ErrorIs(t, "exit of the replaced node", err, ErrNodeIDTaken)
			expect.ErrorIs(t, "closing its data directories", old.manager.Close(), nil)
		case <-time.After(time.Minute): // on synctest's clock
			t.Error("the replaced node still runs after a minute, want it to exit")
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
		join := func(r JoinRequest) {
			t.Helper()
			a, err := one.Join(t.Context(), r)
			expect.RequireNoError(t, fmt.Sprintf("join %+v", r), err)
			expect.RequireEqual(t, "node ID in the response", a.NodeID, 3)
		}

		join(JoinRequest{NodeID: 3, Directory: metadata.DirectoryID{15: 3}})
		if q := one.describeQuorum(); !slices.Contains(q.Voters, 3) {
			t.Errorf("voters after the voter itself has joined: got %v, want node 3 among them", q.Voters)
		}

		for range 2 { // asked again, since the first response may be lost
			join(JoinRequest{NodeID: 3, Directory: metadata.DirectoryID{15: 9}, New: true})
			q := one.describeQuorum()
			expect.Equal(t, "learners after the new node has joined", q.Learners, []int32{3})
			expect.Equal(t, "voters after the new node has joined", len(q.Voters), 2)
		}
		up(t, net.start(t, 3, newMem(), 1, 2, 3))
	})
}

// A follower was away for so long that the entries it needs are gone. It gets a snapshot, and carries out what has
// changed in between.
func TestQuorum_a_snapshot_brings_a_node_up_to_date(t *testing.T) {
	testkit.Slow(t)
	testkit.SlowInRace(t)
	synctest.Test(t, func(t *testing.T) {
		net, c, away := threeAndController(t)
		c.create("gone", 2)
		awaitTopic(t, away, "gone")

		net.cutOff(away.NodeID(), true)
		awaitFenced(t, c, away.NodeID())
		c.remove("gone")
		c.create("new", 3)
		for i := range quorum.MaxSnapshotEntries + quorum.KeptEntries + 10 {
			c.configure(metadata.ConfigResource{Type: metadata.ResourceBroker}, "log.retention.ms", fmt.Sprint(i+100_000))
		}

		net.reconnectAll()
		awaitImage(t, away, "the controller's index", func(img *metadata.Image) bool { return img.Index >= c.Image().Index })
		expect.Equal(t, "deleted topic after the snapshot", away.Image().Topic("gone"), nil)
		expect.Equal(t, "whether the new topic exists after the snapshot", away.Image().Topic("new") != nil, true)
		_, err := away.Partition("gone", 0)
		expect.ErrorIs(t, "looking up a deleted partition after the snapshot", err, replica.ErrUnknownTopicOrPartition)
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
		awaitImage(t, net.nodes[away], "the controller's index", func(img *metadata.Image) bool { return img.Index >= index })

		left := net.kill(away).(*vfs.Mem).Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})
		img, err := quorum.ReadImage(left.Clone(), "/data", away)
		expect.RequireNoError(t, "reading the metadata after the power loss", err)
		if img.Index < index {
			t.Fatalf("metadata index after the power loss: got %d, want at least %d", img.Index, index)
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
		awaitImage(t, net.nodes[away], "the controller's index", func(img *metadata.Image) bool { return img.Index >= index })

		net.kill(away)
		back := net.start(t, away, old, 1, 2, 3)
		up(t, back)
		awaitTopic(t, back, "a")
		awaitThreeVoters(t, c)
	})
}
