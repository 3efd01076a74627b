package quorum

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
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
	if !q.cores[i].Leads() {
		q.t.Fatalf("node %d doesn't lead", i)
	}
}

func (q *quorum) propose(i int, op metadata.Operation) {
	q.t.Helper()
	if _, done, err := q.cores[i].propose(op, metadata.Env{}); done || err != nil {
		q.t.Fatalf("done %v, %v", done, err)
	}
}

func TestController_one_node(t *testing.T) {
	q := newQuorum(t, 1)
	if _, _, err := q.cores[0].propose(metadatatest.Records(metadata.ClusterRecord{ClusterID: "a"}),
		metadata.Env{}); !errors.Is(err,
		ErrNotController) {
		t.Fatalf("decided before leading: %v", err)
	}
	q.lead(0)
	q.propose(0, metadatatest.Records(metadata.ClusterRecord{ClusterID: "a"}))
	if _, _, err := q.cores[0].propose(metadatatest.Records(metadata.ClusterRecord{ClusterID: "a"}),
		metadata.Env{}); !errors.Is(err,
		ErrNotController) {
		t.Fatalf("a second operation was decided while one is under way: %v", err)
	}
	if own, lost := q.settle(); own != 1 || lost != 0 || q.cores[0].image.ClusterID != "a" {
		t.Fatalf("own %d, lost %d, image %+v", own, lost, q.cores[0].image)
	}
	t.Run("what contradicts the image is refused, not committed", func(t *testing.T) {
		before := q.cores[0].applied
		if _, done, err := q.cores[0].propose(metadatatest.Records(metadata.ClusterRecord{ClusterID: "b"}),
			metadata.Env{}); !done ||
			err == nil {
			t.Fatalf("done %v, %v", done, err)
		}
		q.settle()
		if q.cores[0].applied != before {
			t.Fatal("something was committed")
		}
	})
	t.Run("all is there after a restart", func(t *testing.T) {
		q.restart(0)
		q.lead(0)
		if q.cores[0].image.ClusterID != "a" {
			t.Fatalf("image %+v", q.cores[0].image)
		}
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
		if got := q.cores[0].image.EncodeSnapshot(); string(got) != string(want) {
			t.Fatal("another image")
		}
	})
}

func TestController_three_nodes(t *testing.T) {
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
	if own, _ := q.settle(); own != 1 {
		t.Fatal("two of three can't commit")
	}
	q.cut[1] = false
	q.cores[1].Tick()
	if _, lost := q.settle(); lost != 1 {
		t.Fatal("the operation of the deposed leader isn't given up")
	}
	for i, c := range q.cores {
		if c.image.Topic("kept") == nil || c.image.Topic("lost") != nil {
			t.Errorf("node %d has %v", i, c.image.TopicNames())
		}
	}
	t.Run("what was overwritten stays overwritten after a restart", func(t *testing.T) {
		q.restart(0)
		q.cores[1].Tick()
		q.settle()
		if c := q.cores[0]; c.image.Topic("kept") == nil || c.image.Topic("lost") != nil {
			t.Errorf("node 0 has %v", c.image.TopicNames())
		}
	})
	t.Run("what comes while the leadership is handed over is for the next leader", func(t *testing.T) {
		testkit.Check(t, q.cores[1].proposeChange(VoterChange{Kind: transferLeader, Node: 0}))
		if _, _, err := q.cores[1].propose(metadatatest.Records(metadatatest.TopicRecords("early", 3, 1)...),
			metadata.Env{}); !errors.Is(err,
			ErrNotController) {
			t.Errorf("an operation: %v", err)
		}
		if err := q.cores[1].proposeChange(VoterChange{Kind: addLearner, Node: 7}); !errors.Is(err, ErrNotController) {
			t.Errorf("a change of the quorum: %v", err)
		}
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
		if trim, err := q.cores[1].snapshotStored(s); err != nil || trim == 0 {
			t.Fatal(trim, err)
		}
		q.cut[3] = false
		for range 5 {
			q.cores[1].Tick()
			q.settle()
		}
		if got := q.cores[2].image; got.NumTopics() != q.cores[1].image.NumTopics() || q.disks[2].Snapshot == nil {
			t.Fatalf("%d topics, snapshot %v", got.NumTopics(), q.disks[2].Snapshot != nil)
		}
	})
}

func TestController_goes_by_the_changes_of_the_quorum_that_must_be_committed(t *testing.T) {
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
		if got := committedChange(entries); got != want {
			t.Errorf("entry %d is committed, want %d", got, want)
		}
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
	if c.CaughtUp() {
		t.Errorf("caught up at index %d of 2", c.applied)
	}
}
