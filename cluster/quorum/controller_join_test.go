package quorum

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// snapshot makes a node take a snapshot and drop all entries before it.
func (q *quorum) snapshot(i int) {
	q.t.Helper()
	c := q.cores[i]
	c.KeptEntries = 0
	s := c.snapshot()
	s.data = s.image.EncodeSnapshot()
	if _, err := c.snapshotStored(s); err != nil {
		q.t.Fatal(err)
	}
}

func (q *quorum) change(i int, kind voterChangeKind, node int) {
	q.t.Helper()
	testkit.Check(q.t, q.cores[i].proposeChange(VoterChange{Kind: kind, Node: int32(node)}))
	q.settle()
}

// join lets a node without data join the quorum.
func (q *quorum) join(leader, node int) {
	q.t.Helper()
	if node == len(q.cores) {
		q.cores, q.disks = append(q.cores, nil), append(q.disks, controllerState{})
	}
	q.disks[node] = controllerState{voters: q.disks[leader].voters}
	q.restart(node)
	q.change(leader, addLearner, node)
	q.beat(leader)
}

func (q *quorum) beat(leader int) {
	q.t.Helper()
	for range 5 {
		q.cores[leader].Tick()
		q.settle()
	}
}

// The leader's log begins after a snapshot that doesn't name the joining node: the node joined later, or was removed
// and joined again.
func TestController_a_node_joins_behind_an_older_snapshot(t *testing.T) {
	q := newQuorum(t, 1)
	q.lead(0)
	topics := 0
	decide := func() {
		t.Helper()
		q.propose(0, metadatatest.Records(metadatatest.TopicRecords(fmt.Sprint("t", topics), topics+1, 1)...))
		q.settle()
		topics++
	}
	checkFollower := func(when string) {
		t.Helper()
		follower := q.cores[1]
		expect.Equal(t, "topics on node 1 "+when, follower.image.NumTopics(), topics)
		expect.Equal(t, "learners on node 1 "+when, follower.quorum().Learners, q.cores[0].quorum().Learners,
			cmpopts.EquateEmpty())
	}

	decide()
	q.snapshot(0)
	decide()
	q.join(0, 1)
	checkFollower("after it has joined")

	q.restart(1)
	decide()
	q.beat(0)
	checkFollower("after its restart")

	q.cut[raftID(1)] = true
	q.change(0, removeVoter, 1)
	decide()
	q.snapshot(0)
	q.change(0, addLearner, 1)
	delete(q.cut, raftID(1))
	q.beat(0)
	checkFollower("after it has joined again")
}

// When a node is replaced, answers of the old node may arrive after the new one has joined, which has none of the
// entries that they acknowledge.
func TestController_delayed_responses_of_a_node_that_was_replaced_do_not_count(t *testing.T) {
	q := newQuorum(t, 1)
	q.lead(0)
	q.join(0, 1)
	last := q.cores[0].quorum().LogEndOffset
	q.cut[raftID(1)] = true
	q.change(0, removeVoter, 1)
	q.change(0, addLearner, 1)

	index, term, leader, late := uint64(last), uint64(1), raftID(0), raftID(1)
	testkit.Check(t, q.cores[0].step(&raftpb.Message{Type: raftpb.MsgAppResp.Enum(), From: &late, To: &leader, Term: &term,
		Index: &index}))
	expect.Equal(t, "the new node's match index after the old node's response", q.cores[0].progress(nil)[1].Match, 0)

	delete(q.cut, raftID(1))
	q.disks[1] = controllerState{voters: q.disks[0].voters, joining: true}
	q.restart(1)
	err := q.cores[1].step(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: &leader, To: &late, Term: &term,
		Commit: &index})
	expect.ErrorIs(t, "a heartbeat that was meant for the old node", err, ErrLogBehind)

	q.beat(0)
	expect.Equal(t, "the new node's log end offset", q.cores[1].quorum().LogEndOffset, q.cores[0].quorum().LogEndOffset)
}

// A node that was removed from the quorum may never hear of it, since nobody sends it anything any more. Without a
// leader it asks to join again.
func TestController_a_learner_forgets_an_unresponsive_leader(t *testing.T) {
	q := newQuorum(t, 1)
	q.lead(0)
	q.join(0, 1)
	leaderAfterTimeout := func() int32 {
		t.Helper()
		for range 2 * electionTicks {
			q.cores[1].Tick()
		}
		q.settle()
		return q.cores[1].quorum().LeaderID
	}

	q.cut[raftID(1)] = true
	expect.Equal(t, "the learner's leader during a network partition", leaderAfterTimeout(), -1)

	delete(q.cut, raftID(1))
	q.beat(0)
	expect.Equal(t, "the learner's leader after the network partition", q.cores[1].quorum().LeaderID, 0)

	q.cut[raftID(1)] = true
	q.change(0, removeVoter, 1)
	delete(q.cut, raftID(1))
	expect.Equal(t, "the learner's leader after its removal", leaderAfterTimeout(), -1)
}
