package quorum

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// forkedGroups returns two clusters that have written different entries in the same term, and then equal ones.
func forkedGroups(t *testing.T) (ours, theirs *memberGroup, fork uint64) {
	t.Helper()
	ours, theirs = formedMembers(t, 3), formedMembers(t, 3)
	fork = testkit.Must(ours.members[0].core.storage.LastIndex()) + 1
	ours.commit(topicOperation(1))
	theirs.commit(topicOperation(2))
	ours.commit(topicOperation(3))
	theirs.commit(topicOperation(3))
	return ours, theirs, fork
}

// appendAfter returns the message with which node 0 probes node 1, with the entries after an index.
func appendAfter(g *memberGroup, index uint64) []byte {
	leader := g.members[0].core
	m := &raftpb.Message{Type: raftpb.MsgApp.Enum(), From: new(raftID(0)), To: new(raftID(1)),
		Term: new(leader.currentTerm()), Index: &index, LogTerm: new(leader.entryAt(index).term)}
	for e := leader.storedEntry(index + 1); e != nil; e = leader.storedEntry(e.GetIndex() + 1) {
		m.Entries = append(m.Entries, e)
	}
	leader.unreachable(raftID(1))
	leader.addEvidence(m)
	return testkit.Must(proto.Marshal(m))
}

func TestMember_StopsIfTheControllerHasOtherEntriesOfTheSameTerm(t *testing.T) {
	for name, afterFork := range map[string]int{"in the message": -1, "just before it": 0, "before an equal entry": 1} {
		ours, theirs, fork := forkedGroups(t)
		follower, index := ours.members[1], uint64(int(fork)+afterFork)
		follower.Receive(0, appendAfter(ours, index))
		expect.ErrorIs(t, "Drive after its own controller's entries, with the fork "+name, follower.Drive(t.Context()), nil)
		follower.Receive(0, appendAfter(theirs, index))
		expect.ErrorIs(t, "Drive after the other controller's entries, with the fork "+name, follower.Drive(t.Context()),
			errForkedHistory)
	}
}
