package cluster

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
)

// When a broker's machine is replaced, the new one has the ID of a former voter. The log may even begin with that voter
// as the only one. The new node must not take itself for it.
func TestQuorum_an_empty_node_that_replaces_the_first_one_forms_no_quorum_of_its_own(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		_, b, _ := grown(t, net)
		net.kill(1)
		awaitImage(t, b, "fenced", func(img *metadata.Image) bool { return img.Broker(1).Fenced })
		a, err := b.Join(t.Context(), JoinRequest{NodeID: 1, Directory: metadata.TopicID{15: 9}, New: true})
		if err != nil || !slices.Equal(a.Voters, []int32{1}) {
			t.Fatal(a, err)
		}
		net.config = func(c *Config) { c.JoinedExisting, c.Directory = true, metadata.TopicID{15: 9} }
		net.mu.Lock()
		net.cut[1] = true
		net.mu.Unlock()
		back := net.start(t, 1, newMem(), a.Voters...)
		for range 2 {
			time.Sleep(10 * time.Second)
			if q := back.Quorum(); q.LeaderID >= 0 || q.LogEndOffset > 0 {
				t.Errorf("alone it leads a quorum of its own: %+v", q)
			}
			fs := net.kill(1) // it is still a newcomer after a restart
			back = net.start(t, 1, fs)
		}
		net.mu.Lock()
		clear(net.cut)
		net.mu.Unlock()
		up(t, back)
		awaitQuorum(t, b, "of three", func(q quorum.Quorum) bool { return len(q.Voters) == 3 })
		if q := b.Quorum(); q.LeaderID == 1 {
			t.Errorf("%+v", q)
		}
	})
}

// Node ID 0 is as good as any other: an empty node that replaces a voter loses the voter's vote.
func TestJoin_an_empty_node_that_replaces_node_0_starts_as_a_learner(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		net.config = func(c *Config) { c.Directory = metadata.TopicID{14: 1, 15: byte(c.NodeID)} }
		one, two := net.start(t, 1, newMem(), 1, 2, 0), net.start(t, 2, newMem(), 1, 2, 0)
		up(t, one, two, net.start(t, 0, newMem(), 1, 2, 0))
		net.kill(0)
		awaitImage(t, one, "fenced", func(img *metadata.Image) bool { return img.Broker(0).Fenced })
		directory := metadata.TopicID{15: 9}
		if _, err := one.Join(t.Context(), JoinRequest{NodeID: 0, Directory: directory, New: true}); err != nil {
			t.Fatal(err)
		}
		if q, err := one.DescribeQuorum(t.Context()); err != nil || !slices.Equal(q.Learners, []int32{0}) {
			t.Fatalf("%+v, %v", q, err)
		}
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
		awaitImage(t, a, "fenced", func(img *metadata.Image) bool { return img.Broker(3).Fenced })
		first, second := metadata.TopicID{15: 3}, metadata.TopicID{15: 9}
		if _, err := a.Join(t.Context(), JoinRequest{NodeID: 3, Directory: second, New: true}); err != nil {
			t.Fatal(err)
		}
		a.do(metadata.RegisterBroker{Broker: metadata.BrokerInfo{ID: 3, Directory: second, Incarnation: second}})
		if _, err := a.Join(t.Context(), JoinRequest{NodeID: 3, Directory: first}); !errors.Is(err, ErrNodeIDTaken) {
			t.Errorf("the first node was let in again: %v", err)
		}
	})
}

// Only the metadata's directory was lost: the node has its directory's ID, but neither its votes nor its log.
func TestJoin_a_voter_without_its_metadata_joins_as_a_new_node(t *testing.T) {
	withNet(t, func(t *testing.T, net *testNet) {
		a, _, _ := three(t, net)
		net.kill(3)
		awaitImage(t, a, "fenced", func(img *metadata.Image) bool { return img.Broker(3).Fenced })
		if _, err := a.Join(t.Context(), JoinRequest{NodeID: 3, Directory: metadata.TopicID{15: 3}, New: true}); err != nil {
			t.Fatal(err)
		}
		if q, err := a.DescribeQuorum(t.Context()); err != nil || !slices.Equal(q.Learners, []int32{3}) {
			t.Fatalf("%+v, %v", q, err)
		}
		net.config = func(c *Config) { c.JoinedExisting = true }
		up(t, net.start(t, 3, newMem(), 1, 2, 3))
	})
}
