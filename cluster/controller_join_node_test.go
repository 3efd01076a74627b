package cluster

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// When a broker's machine is replaced, the new one has the ID of a former voter. The log may even begin with that voter
// as the only one. The new node must not take itself for it.
func TestQuorum_an_empty_node_that_replaces_the_first_one_forms_no_quorum_of_its_own(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		_, b, _ := grown(t, net)
		net.kill(1)
		awaitFenced(t, b, 1)
		a, err := b.Join(t.Context(), JoinRequest{NodeID: 1, Directory: metadata.DirectoryID{15: 9}, New: true})
		expect.RequireNoError(t, "join of the empty node", err)
		expect.RequireEqual(t, "initial voters in the response", a.Voters, []int32{1})

		net.config = func(c *Config) { c.JoinedExisting, c.Directory = true, metadata.DirectoryID{15: 9} }
		net.cutOff(1, true)
		back := net.start(t, 1, newMem(), a.Voters...)
		for range 2 {
			time.Sleep(10 * time.Second)
			q := back.Quorum()
			if q.LeaderID >= 0 {
				t.Errorf("controller of the new node while it is cut off: got %d, want none", q.LeaderID)
			}
			if q.LogEndOffset > 0 {
				t.Errorf("end of the new node's metadata log while it is cut off: got %d, want an empty log", q.LogEndOffset)
			}
			fs := net.kill(1) // it is still a newcomer after a restart
			back = net.start(t, 1, fs)
		}

		net.reconnectAll()
		up(t, back)
		awaitThreeVoters(t, b)
		if q := b.Quorum(); q.LeaderID == 1 {
			t.Errorf("controller: got the new node, want one of the others; the quorum is %+v", q)
		}
	})
}

// Node ID 0 is as good as any other: an empty node that replaces a voter loses the voter's vote.
func TestJoin_an_empty_node_that_replaces_node_0_starts_as_a_learner(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		net.config = func(c *Config) { c.Directory = metadata.DirectoryID{14: 1, 15: byte(c.NodeID)} }
		one, two := net.start(t, 1, newMem(), 1, 2, 0), net.start(t, 2, newMem(), 1, 2, 0)
		up(t, one, two, net.start(t, 0, newMem(), 1, 2, 0))
		net.kill(0)
		awaitFenced(t, one, 0)

		directory := metadata.DirectoryID{15: 9}
		_, err := one.Join(t.Context(), JoinRequest{NodeID: 0, Directory: directory, New: true})
		expect.RequireNoError(t, "join of the empty node", err)
		expect.RequireEqual(t, "learners after the join", one.describeQuorum().Learners, []int32{0})

		net.config = func(c *Config) { c.JoinedExisting, c.Directory = true, directory }
		up(t, net.start(t, 0, newMem(), 1, 2, 0))
	})
}

// The controller has let a node in, and then another one in its place. From then on the ID belongs to the second one,
// even while that is away.
func TestJoin_a_node_that_was_replaced_is_not_let_in_again(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		a, _, _ := grown(t, net)
		net.kill(3)
		awaitFenced(t, a, 3)

		first, second := metadata.DirectoryID{15: 3}, metadata.DirectoryID{15: 9}
		_, err := a.Join(t.Context(), JoinRequest{NodeID: 3, Directory: second, New: true})
		expect.RequireNoError(t, "join of the replacement", err)
		a.do(metadata.RegisterBroker{Broker: metadata.BrokerInfo{ID: 3, Directory: second,
			Incarnation: metadata.IncarnationID(second)}})

		_, err = a.Join(t.Context(), JoinRequest{NodeID: 3, Directory: first})
		expect.ErrorIs(t, "join of the node that was replaced", err, ErrNodeIDTaken)
	})
}

// Only the metadata's directory was lost: the node has its directory's ID, but neither its votes nor its log.
func TestJoin_a_voter_without_its_metadata_joins_as_a_new_node(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		a, _, _ := three(t, net)
		net.kill(3)
		awaitFenced(t, a, 3)

		_, err := a.Join(t.Context(), JoinRequest{NodeID: 3, Directory: metadata.DirectoryID{15: 3}, New: true})
		expect.RequireNoError(t, "join of the voter without its metadata", err)
		expect.RequireEqual(t, "learners after the join", a.describeQuorum().Learners, []int32{3})

		net.config = func(c *Config) { c.JoinedExisting = true }
		up(t, net.start(t, 3, newMem(), 1, 2, 3))
	})
}
