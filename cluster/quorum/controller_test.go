package quorum

import (
	"fmt"
	"log/slog"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// quorum drives several controllers by hand. Each has its own storage, and messages are delivered when the
// test says so.
type quorum struct {
	t     *testing.T
	cores []*controller
	disks []controllerState
	// mail has the messages that aren't delivered yet.
	mail []*raftpb.Message
	cut  map[uint64]bool // nodes that can neither send nor receive
}

const electionTicks = 10

// propose decides op and submits it. done is true if nothing has to be committed.
func (c *controller) propose(op metadata.Operation, env metadata.Env) (d decision, done bool, err error) {
	d, err = c.decide(op, env)
	if err != nil || len(d.data) == 0 {
		return d, true, err
	}
	return d, false, c.submit(d)
}

func newQuorum(t *testing.T, nodes int) *quorum {
	t.Helper()
	q := &quorum{t: t, cut: map[uint64]bool{}, cores: make([]*controller, nodes), disks: make([]controllerState, nodes)}
	for i := range nodes {
		for j := range nodes {
			q.disks[i].voters = append(q.disks[i].voters, raftID(int32(j)))
		}
		q.restart(i)
	}
	return q
}

// restart restarts a node from what it stored.
func (q *quorum) restart(i int) {
	q.t.Helper()
	d := q.disks[i]
	d.Entries = append([]*raftpb.Entry(nil), d.Entries...)
	c, err := newController(int32(i), d, electionTicks, slog.New(slog.DiscardHandler))
	testkit.Check(q.t, err)
	q.cores[i] = c
}

func (q *quorum) store(i int, w *raftWrite) {
	d := &q.disks[i]
	if w.snapshot != nil {
		d.Snapshot, d.Entries = w.snapshot, nil
	}
	if w.newState {
		d.term, d.vote = w.term, w.vote
	}
	for _, e := range w.entries {
		for n, old := range d.Entries {
			if old.GetIndex() >= e.GetIndex() {
				d.Entries = d.Entries[:n]
				break
			}
		}
		d.Entries = append(d.Entries, e)
	}
}

// settle does all work and delivers all messages. It returns how many operations were committed by the node that
// proposed them, and how many were lost.
func (q *quorum) settle() (own, lost int) {
	q.t.Helper()
	for again := true; again; {
		again = false
		for i, c := range q.cores {
			for c.hasWork() {
				again = true
				out, err := c.work()
				testkit.Check(q.t, err)
				q.mail = append(q.mail, out.messages...)
				for _, b := range out.applied {
					own += countIf(b.Own)
				}
				lost += countIf(out.lost)
				if out.write != nil {
					q.store(i, out.write)
					out, err = c.written(out.write)
					testkit.Check(q.t, err)
					q.mail = append(q.mail, out.messages...)
				}
			}
		}
		mail := q.mail
		q.mail = nil
		for _, m := range mail {
			if q.cut[m.GetTo()] || q.cut[m.GetFrom()] {
				continue
			}
			again = true
			testkit.Check(q.t, q.cores[m.GetTo()-1].step(proto.Clone(m).(*raftpb.Message)))
		}
	}
	return own, lost
}

// lead makes a node the leader.
func (q *quorum) lead(i int) {
	q.t.Helper()
	// Let time pass, so that the voters give up the old leader and grant their votes. What they send meanwhile is dropped.
	others := q.cut
	q.cut = map[uint64]bool{}
	for j, c := range q.cores {
		q.cut[raftID(int32(j))] = true
		for range electionTicks {
			if j != i && !others[raftID(int32(j))] {
				c.Tick()
			}
		}
	}
	q.settle()
	q.cut = others
	testkit.Check(q.t, q.cores[i].campaign())
	q.settle()
	expect.RequireEqual(q.t, fmt.Sprintf("Leads of node %d after its campaign", i), q.cores[i].Leads(), true)
}

func (q *quorum) propose(i int, op metadata.Operation) {
	q.t.Helper()
	_, done, err := q.cores[i].propose(op, metadata.Env{})
	expect.RequireNoError(q.t, fmt.Sprintf("proposal on node %d", i), err)
	if done {
		q.t.Fatalf("proposal on node %d: got no records, want some to commit", i)
	}
}

func TestController_a_single_node_commits_one_operation_at_a_time_and_keeps_it(t *testing.T) {
	q := newQuorum(t, 1)
	format := metadatatest.Records(metadata.ClusterRecord{ClusterID: "a"})
	_, _, err := q.cores[0].propose(format, metadata.Env{})
	expect.RequireErrorIs(t, "proposal before the election", err, ErrNotController)

	q.lead(0)
	q.propose(0, format)
	_, _, err = q.cores[0].propose(format, metadata.Env{})
	expect.RequireErrorIs(t, "proposal while another is in flight", err, ErrNotController)

	own, lost := q.settle()
	expect.RequireEqual(t, "committed operations", own, 1)
	expect.RequireEqual(t, "lost operations", lost, 0)
	expect.RequireEqual(t, "cluster ID", q.cores[0].image.ClusterID, "a")

	t.Run("what contradicts the image is rejected, not committed", func(t *testing.T) {
		before := q.cores[0].applied
		_, done, err := q.cores[0].propose(metadatatest.Records(metadata.ClusterRecord{ClusterID: "b"}), metadata.Env{})
		if err == nil {
			t.Fatal("proposal of a second cluster ID: got no error, want one")
		}
		expect.RequireEqual(t, "the proposal is done", done, true)
		q.settle()
		expect.Equal(t, "applied index", q.cores[0].applied, before)
	})
	t.Run("all is there after a restart", func(t *testing.T) {
		q.restart(0)
		q.lead(0)
		expect.Equal(t, "cluster ID", q.cores[0].image.ClusterID, "a")
	})
	t.Run("a snapshot and what follows make the same image", func(t *testing.T) {
		q.propose(0, metadatatest.Records(metadatatest.TopicRecords("t", 1, 2)...))
		q.settle()
		s := q.cores[0].snapshot()
		s.data = s.image.EncodeSnapshot()
		if _, err := q.cores[0].snapshotStored(s); err != nil {
			t.Fatal(err)
		}
		q.propose(0, metadatatest.Records(metadatatest.TopicRecords("u", 2, 1)...))
		q.settle()
		want := q.cores[0].image.EncodeSnapshot()

		snap, err := q.cores[0].storage.Snapshot()
		testkit.Check(t, err)
		d := &q.disks[0]
		d.Snapshot = snap
		for len(d.Entries) > 0 && d.Entries[0].GetIndex() <= s.Index {
			d.Entries = d.Entries[1:]
		}

		q.restart(0)
		q.lead(0)
		expect.Equal(t, "encoded image after the restart", q.cores[0].image.EncodeSnapshot(), want)
	})
}

func TestController_three_nodes_keep_only_what_a_majority_has_committed(t *testing.T) {
	q := newQuorum(t, 3)
	q.lead(0)
	q.propose(0, metadatatest.Records(metadata.ClusterRecord{ClusterID: "a"}))
	q.settle()

	// Node 0 proposes while it is cut off. The others go on without it.
	q.cut[1] = true
	q.propose(0, metadatatest.Records(metadatatest.TopicRecords("lost", 1, 1)...))
	q.settle()
	q.lead(1)
	q.propose(1, metadatatest.Records(metadatatest.TopicRecords("kept", 2, 1)...))
	own, _ := q.settle()
	expect.RequireEqual(t, "operations that two of three nodes have committed", own, 1)

	q.cut[1] = false
	q.cores[1].Tick()
	_, lost := q.settle()
	expect.RequireEqual(t, "operations that the former leader has given up", lost, 1)
	for i, c := range q.cores {
		expect.Equal(t, fmt.Sprint("topics on node ", i), c.image.TopicNames(), []string{"kept"})
	}

	t.Run("what was overwritten stays overwritten after a restart", func(t *testing.T) {
		q.restart(0)
		q.cores[1].Tick()
		q.settle()
		expect.Equal(t, "topics on node 0", q.cores[0].image.TopicNames(), []string{"kept"})
	})
	t.Run("what comes while the leadership is handed over is for the next leader", func(t *testing.T) {
		testkit.Check(t, q.cores[1].proposeChange(VoterChange{Kind: transferLeader, Node: 0}))
		_, _, err := q.cores[1].propose(metadatatest.Records(metadatatest.TopicRecords("early", 3, 1)...), metadata.Env{})
		expect.ErrorIs(t, "operation during the transfer", err, ErrNotController)
		err = q.cores[1].proposeChange(VoterChange{Kind: addLearner, Node: 7})
		expect.ErrorIs(t, "voter change during the transfer", err, ErrNotController)

		q.settle()
		q.propose(0, metadatatest.Records(metadatatest.TopicRecords("early", 3, 1)...))
		q.settle()
		q.lead(1)
	})
	t.Run("a late node gets a snapshot", func(t *testing.T) {
		q.cut[3] = true
		for n := range KeptEntries + 10 {
			q.propose(1, metadatatest.Records(metadatatest.TopicRecords(fmt.Sprint("t", n), 10+n, 1)...))
			q.settle()
		}
		s := q.cores[1].snapshot()
		s.data = s.image.EncodeSnapshot()
		trim, err := q.cores[1].snapshotStored(s)
		expect.RequireNoError(t, "snapshotStored", err)
		if trim == 0 {
			t.Fatal("index up to which the log is trimmed: got 0, want more")
		}

		q.cut[3] = false
		for range 5 {
			q.cores[1].Tick()
			q.settle()
		}
		expect.Equal(t, "topics on the late node", q.cores[2].image.NumTopics(), q.cores[1].image.NumTopics())
		expect.Equal(t, "the late node has stored a snapshot", q.disks[2].Snapshot != nil, true)
	})
}

func TestController_a_voter_change_proves_that_the_previous_one_is_committed(t *testing.T) {
	change := raftpb.EntryConfChange
	entry := func(index uint64, kind raftpb.EntryType) *raftpb.Entry {
		return &raftpb.Entry{Index: &index, Type: &kind}
	}
	normal := raftpb.EntryNormal
	for want, entries := range map[uint64][]*raftpb.Entry{
		0: {entry(1, normal), entry(2, change), entry(3, normal)},
		2: {entry(1, normal), entry(2, change), entry(3, normal), entry(4, change), entry(5, normal)},
		4: {entry(2, change), entry(4, change), entry(5, change)},
	} {
		expect.Equal(t, fmt.Sprintf("committed voter change of %v", entries), committedChange(entries), want)
	}
}

func TestController_the_only_voter_is_not_caught_up_before_its_first_entry_is_durable(t *testing.T) {
	q := newQuorum(t, 1)
	q.lead(0)
	q.propose(0, metadatatest.Records(metadata.ClusterRecord{ClusterID: "a"}))
	q.settle()
	q.disks[0].committed = 1
	q.restart(0)
	c := q.cores[0]
	testkit.Check(t, c.campaign())
	for c.Leader() != c.id {
		out, err := c.work()
		testkit.Check(t, err)
		_, err = c.written(out.write)
		testkit.Check(t, err)
	}

	c.requestReadIndex()
	_, err := c.work()
	testkit.Check(t, err)
	expect.Equal(t, fmt.Sprintf("CaughtUp at index %d of 2", c.applied), c.CaughtUp(), false)
}
