package quorum_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// twins returns two clusters with the same cluster ID and node IDs. The second has the later term and the longer log,
// whose start it has replaced with a snapshot.
func twins(t *testing.T) (ours, theirs *cluster) {
	ours, theirs = newCluster(t).form(3), newCluster(t)
	testkit.Check(t, ours.nodes[0].do(createTopic("ours")))

	theirs.now += time.Hour.Milliseconds()
	theirs.configure = func(cfg *quorum.MemberConfig) { cfg.SnapshotEntries, cfg.KeptEntries = 10, 1 }
	theirs.form(3)
	for i := range 40 {
		testkit.Check(t, theirs.nodes[0].do(createTopic(fmt.Sprint("theirs-", i))))
	}
	theirs.nodes[0].exit()
	theirs.await("another node is the controller", patience, func() bool { return theirs.controller() != nil })
	return ours, theirs
}

func TestMember_ignores_a_cluster_of_another_formation(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		ours, theirs := twins(t)
		n := ours.nodes[0]
		if restarted {
			n.losePower()
			n.start()
		}
		term := n.Quorum().LeaderEpoch

		// Our node gets the address of their node 0.
		theirs.nodes[0], n.c, theirs.now = n, theirs, max(theirs.now, ours.now)
		theirs.run(20 * time.Second)
		expect.RequireEqual(t, "the error of our node", n.failure, nil)
		expect.Equal(t, "the term of our node", n.Quorum().LeaderEpoch, term)
		expect.Equal(t, "whether it has their topic", n.has("theirs-0"), false)
		expect.Equal(t, "its formation", n.Formation(), ours.nodes[1].Formation())
	}
}

func TestMember_ignores_a_snapshot_of_another_formation_from_an_older_node(t *testing.T) {
	ours, theirs := twins(t)
	for name, c := range map[string]struct {
		from      *node
		installed bool
	}{"their": {theirs.controller(), false}, "our": {ours.nodes[0], true}} {
		n := ours.nodes[2]
		const index, term = 1000, 100
		snapshot := &raftpb.Snapshot{Data: c.from.image.EncodeSnapshot(), Metadata: &raftpb.SnapshotMetadata{
			Index: new(uint64(index)), Term: new(uint64(term)), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}}}}
		before := n.Quorum().LeaderEpoch
		n.Receive(1, testkit.Must(proto.Marshal(&raftpb.Message{Type: raftpb.MsgSnap.Enum(), From: new(uint64(2)),
			To: new(uint64(3)), Term: new(uint64(before + term)), Snapshot: snapshot})))
		expect.Equal(t, "whether "+name+" snapshot reaches Raft", n.Quorum().LeaderEpoch != before, c.installed)
	}
}

func TestReadStoredFormation_reads_the_log_or_the_snapshot(t *testing.T) {
	ours, theirs := twins(t)
	for name, n := range map[string]*node{"a log": ours.nodes[1], "a snapshot": theirs.nodes[1]} {
		want := n.image.FormationDigest()
		n.losePower()
		expect.Equal(t, "the formation in "+name, quorum.ReadStoredFormation(n.fs, "/m"), want)
	}
	expect.Equal(t, "the formation in an empty directory", quorum.ReadStoredFormation(ours.add(3).fs, "/m"), uint64(0))
}

// The first controller stores its formation ID, but no other node gets it. The next controller writes another one.
func TestMember_replaces_a_formation_that_was_never_committed(t *testing.T) {
	c := newCluster(t)
	c.configure = func(cfg *quorum.MemberConfig) { cfg.Voters = []int32{0, 1, 2} }
	first, withheld := c.add(0), true
	first.start(func(cfg *quorum.MemberConfig) {
		send := cfg.Send
		cfg.Send = func(to int32, b []byte) {
			if !withheld || !bytes.Contains(b, []byte(clusterID)) {
				send(to, b)
			}
		}
	})
	c.add(1).start()
	c.add(2).start()
	c.await("the first controller has a formation", patience, func() bool { return first.Formation() != "" })
	lost := first.Formation()
	expect.Equal(t, "the stored formation", quorum.ReadStoredFormation(first.fs, "/m"), uint64(0))

	first.isolated = true
	c.await("the others have formed", patience, func() bool { return c.nodes[1].image != nil && c.nodes[2].image != nil })
	expect.RequireEqual(t, "whether another node has the first formation", c.nodes[1].Formation() == lost, false)

	first.isolated, withheld = false, false
	c.await("all brokers may lead", patience, c.healthy)
	expect.Equal(t, "the formation", first.Formation(), c.nodes[1].Formation())
}
