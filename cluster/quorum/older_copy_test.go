package quorum

import (
	"encoding/json"
	"path"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// messageTo returns a message in the sender's term, with what the sender adds to each message that it sends.
func (c *controller) messageTo(node int32, kind raftpb.MessageType) *raftpb.Message {
	m := &raftpb.Message{Type: &kind, From: new(c.id), To: new(raftID(node)), Term: new(c.currentTerm()),
		Commit: new(c.applied)}
	c.addEvidence(m)
	return m
}

func (q *quorum) proposeClusterID(i int) {
	q.t.Helper()
	q.propose(i, metadatatest.Records(metadata.ClusterRecord{ClusterID: "a"}))
	q.settle()
}

// The older copy is as long as the log that the node had, so only the entry's term gives it away.
func TestController_recognizes_an_older_copy_that_ends_with_a_replaced_entry(t *testing.T) {
	for _, kind := range []raftpb.MessageType{raftpb.MsgHeartbeat, raftpb.MsgPreVote} {
		t.Run(kind.String(), func(t *testing.T) {
			q := newQuorum(t, 3)
			q.lead(0)
			q.cut[raftID(0)] = true
			q.proposeClusterID(0)
			older := q.disks[0]
			older.Entries = slices.Clone(older.Entries)

			q.lead(1)
			delete(q.cut, raftID(0))
			q.beat(1)
			sender := q.cores[1]
			expect.RequireEqual(t, "entries of the older copy", uint64(len(older.Entries)), sender.applied)
			sender.known = appliedIndexes{last: sender.applied, byBroker: map[int32]uint64{0: sender.applied}}

			q.restart(0)
			expect.RequireNoError(t, "message to the current log", q.cores[0].step(sender.messageTo(0, kind)))
			q.disks[0] = older
			q.restart(0)
			expect.ErrorIs(t, "message to the older copy", q.cores[0].step(sender.messageTo(0, kind)), ErrLogBehind)
		})
	}
}

// appliedIndexProbe is an operation whose result is Env.Applied.
type appliedIndexProbe struct{}

func (appliedIndexProbe) Decide(_ *metadata.Image, env metadata.Env) (metadata.Decision, error) {
	return metadata.Decision{Result: env.Applied}, nil
}

// A broker epoch must be the index of its registration, or an older copy that ends just before it passes for current.
func TestController_tells_an_operation_the_index_of_an_entry_without_records(t *testing.T) {
	q := newQuorum(t, 1)
	q.lead(0)
	d := testkit.Must(q.cores[0].decide(appliedIndexProbe{}, metadata.Env{}))
	expect.Equal(t, "applied index after the leader's empty entry", d.result, any(uint64(1)))
}

// A voter with more entries than the candidate can only have voted for the candidate's previous process.
func TestController_does_not_count_a_vote_for_a_log_that_it_has_lost(t *testing.T) {
	for name, voterIsAhead := range map[string]bool{"an equal log": false, "a longer log": true} {
		t.Run(name, func(t *testing.T) {
			q := newQuorum(t, 3)
			q.lead(0)
			q.cut[raftID(2)] = true
			if voterIsAhead {
				q.proposeClusterID(0)
			}

			voter, candidate := q.cores[1], q.cores[2]
			term := candidate.currentTerm() + 1
			grant := func(kind raftpb.MessageType) {
				m := voter.messageTo(2, kind)
				m.Term = &term
				testkit.Check(t, candidate.step(m))
				q.settle()
			}
			testkit.Check(t, candidate.campaign())
			q.settle()
			grant(raftpb.MsgPreVoteResp)
			expect.RequireEqual(t, "the node is a candidate after the pre-vote", candidate.candidate(), true)
			end := candidate.entryAt(candidate.applied)
			candidate.addEvidence(&raftpb.Message{Type: raftpb.MsgVote.Enum(), Index: &end.index, LogTerm: &end.term})

			grant(raftpb.MsgVoteResp)
			expect.Equal(t, "the candidate has won", candidate.Leader() == candidate.id, !voterIsAhead)
		})
	}
}

// A learner never campaigns. If it has the longer log, it also rejects the only other voter.
func TestController_learns_of_its_promotion_from_a_pre_vote(t *testing.T) {
	q := newQuorum(t, 1)
	q.lead(0)
	q.join(0, 1)
	q.change(0, promoteVoter, 1)
	q.beat(0)
	q.cut[raftID(1)] = true
	q.restart(1)
	q.settle()
	expect.RequireEqual(t, "voters after the restart", q.cores[1].quorum().Voters, []int32{0})

	testkit.Check(t, q.cores[1].step(q.cores[0].messageTo(1, raftpb.MsgPreVote)))
	q.settle()
	expect.Equal(t, "voters after the pre-vote", q.cores[1].quorum().Voters, []int32{0, 1})
}

// Without the entries that added the others, the first voter would take itself for the only one, and refuse to start.
func TestHadSeveralVoters_takes_a_lost_end_of_the_log_as_proof(t *testing.T) {
	for name, c := range map[string]struct {
		voterChange, syncedEnd uint64
		want                   bool
	}{
		"nothing is lost":          {voterChange: 2, syncedEnd: 2},
		"a change of voters":       {voterChange: 3, want: true},
		"an entry that was synced": {syncedEnd: 3, want: true},
	} {
		fs := vfs.NewMem(vfs.MemOptions{})
		m, _, err := openQuietly(fs, []uint64{1}, false)
		testkit.Check(t, err)
		testkit.Check(t, m.Write(&logWrite{newState: true, term: 1, entries: entriesOf(1, 1, 2)}))
		state := testkit.Must(json.Marshal(quorumState{Version: 1, Committed: c.voterChange}))
		testkit.Check(t, vfs.WriteFile(fs, path.Join(damagedDir, QuorumStateFile), state, true))
		end := readSyncedEnd(fs, damagedDir)
		testkit.Check(t, end.raise(c.syncedEnd))

		expect.Equal(t, name+": hadSeveralVoters", hadSeveralVoters(fs, damagedDir), c.want)
	}
}

// A node with a corrupt file abstains until it has caught up, which one of two voters never does.
func TestSyncedEnd_that_is_torn_in_both_copies_is_not_corrupt(t *testing.T) {
	fs := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, fs.MkdirAll(damagedDir))
	end := readSyncedEnd(fs, damagedDir)
	testkit.Check(t, end.raise(7))

	// Each copy has the index of a later write, and the checksum of the earlier one.
	torn := testkit.Must(vfs.ReadFile(fs, end.name, 2*syncedEndBytes))
	torn[7]++
	torn[syncedEndBytes+7]++
	testkit.Check(t, vfs.WriteFile(fs, end.name, torn, true))

	expect.Equal(t, "index of the torn file", readSyncedEnd(fs, damagedDir).index, 0)
}

// The only initial voter has nobody else to ask, if its readmission was interrupted after its removal.
func TestJoinTargets_include_the_discovered_nodes_only_for_an_empty_log(t *testing.T) {
	q, discovered := Quorum{Voters: []int32{0}}, []int32{0, 1, 2}
	expect.Equal(t, "targets of an empty log", q.JoinTargets(discovered), []int32{0, 1, 2})
	q.LogEndOffset = 1
	expect.Equal(t, "targets of a log with entries", q.JoinTargets(discovered), []int32{0})
}
