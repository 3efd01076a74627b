package quorum

import (
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// storedLog is a metadata log, with what the test has stored in it.
type storedLog struct {
	*MetadataLog
	t     testing.TB
	state controllerState
	last  uint64
}

func openStored(t testing.TB, fs *vfs.Mem, sync bool) *storedLog {
	t.Helper()
	m, state, err := openMetadataLog(fs, "/data/"+MetadataTopic+"-0", 1, nil, false, sync, func() int64 { return 1 },
		slog.New(slog.DiscardHandler))
	testkit.Check(t, err)
	last := state.Snapshot.GetMetadata().GetIndex() + uint64(len(state.Entries))
	return &storedLog{MetadataLog: m, t: t, state: state, last: last}
}

func (s *storedLog) append(data []byte) {
	s.t.Helper()
	s.appendIn(1, data)
}

func (s *storedLog) appendIn(term uint64, data []byte) {
	s.t.Helper()
	s.last++
	index := s.last
	e := &raftpb.Entry{Index: &index, Term: &term, Type: raftpb.EntryNormal.Enum(), Data: data}
	testkit.Check(s.t, s.Write(&logWrite{entries: []*raftpb.Entry{e}}))
}

func (s *storedLog) vote(term, vote uint64) {
	s.t.Helper()
	testkit.Check(s.t, s.Write(&logWrite{newState: true, term: term, vote: vote}))
}

// registration returns the data of the entry that registers a broker.
func registration(id int32) []byte {
	return metadata.EncodeRecords(nil, []metadata.Record{metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: id}}})
}

func TestMetadataLog_keeps_what_was_synced_after_a_loss_of_power(t *testing.T) {
	const entries, seeds = 28, 5
	image := (&metadata.Image{}).EncodeSnapshot()
	for _, sync := range []bool{false, true} {
		t.Run(fmt.Sprintf("sync %v", sync), func(t *testing.T) {
			fs := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			s := openStored(t, fs, sync)
			s.vote(1, 1)
			rack := strings.Repeat("r", metadataSegmentBytes/8)
			big := metadata.EncodeRecords(nil, []metadata.Record{ // node 0 has openStored's Raft ID, 1
				metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 0, Rack: &rack}}})
			for s.last < entries { // several segments, of which snapshots free the first ones
				s.append(big)
				snapshot := uint64(0)
				if s.last%9 == 0 {
					snapshot = s.last
					testkit.Check(t, s.writeSnapshot(snapshot, 1, &raftpb.ConfState{Voters: []uint64{1}}, image))
					testkit.Check(t, s.trim(snapshot-1, snapshot))
				}
				if s.last%3 != 0 {
					continue
				}
				for seed := range uint64(max(2, testkit.Sample(seeds))) {
					left := fs.Clone().Crash(vfs.CrashOptions{Unsynced: vfs.KeepSubset, Tear: seed%2 == 1, Seed: seed})
					found := openStored(t, left, sync)
					after := fmt.Sprintf(" after a crash at entry %d with seed %d", s.last, seed)
					if found.last < snapshot {
						t.Fatalf("last index%s: got %d, want at least the snapshot's, %d", after, found.last, snapshot)
					}
					if sync {
						expect.RequireEqual(t, "last index"+after, found.last, s.last)
						expect.RequireEqual(t, "vote"+after, found.state.vote, 1)
					}
					nothing := !sync && found.last == 0 && found.state.term == 0 // even the directory is gone
					if !nothing {
						expect.RequireEqual(t, "term"+after, found.state.term, 1)
					}
				}
			}
			if s.log.LogStartOffset() == 0 {
				t.Error("log start offset: got 0, want the snapshots to have freed a segment")
			}
		})
	}
}

func TestMetadataLog_survives_a_loss_of_power_while_it_rolls_a_padded_segment(t *testing.T) {
	const room = 128 << 10 // for the padding
	for n, rolled := int64(1), false; !rolled; n++ {
		fs := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		s := openStored(t, fs, true)
		s.vote(1, 1)
		s.append(make([]byte, metadataSegmentBytes-room))
		for !s.log.Padded() {
			s.append(registration(0))
		}

		fs.SetFault(vfs.CrashAt(fs.Ops() + n))
		entry := &raftpb.Entry{Index: new(s.last + 1), Term: new(uint64(1)), Data: make([]byte, room)}
		rolled = s.Write(&logWrite{entries: []*raftpb.Entry{entry}}) == nil
		if rolled {
			expect.Equal(t, "base offset of the new entry's segment", s.log.SegmentBaseOf(int64(s.last)), int64(s.last))
		}
		for _, unsynced := range []vfs.Survival{vfs.LoseUnsynced, vfs.KeepSubset} {
			left := fs.Clone().Crash(vfs.CrashOptions{Unsynced: unsynced, Seed: uint64(n)})
			if last := openStored(t, left, true).last; last < s.last {
				t.Errorf("last index after a crash at operation %d: got %d, want at least %d", n, last, s.last)
			}
		}
	}
}

// A node alone doesn't fsync its entries. In a cluster others count on them, so they must be fsynced first.
func TestMetadataLog_standalone_entries_are_synced_before_any_message_is_sent(t *testing.T) {
	fs := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	alone := openStored(t, fs, false)
	alone.vote(1, 1)
	alone.append(registration(0))
	fs = fs.Clone() // kill -9
	openStored(t, fs, true).vote(2, 3)
	again := openStored(t, fs.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced}), true)
	expect.Equal(t, "last index after the loss of power", again.last, 1)
	expect.Equal(t, "term after the loss of power", again.state.term, 2)
	expect.Equal(t, "vote after the loss of power", again.state.vote, 3)
}

// A broker that has a metadata log is told no voters at its start.
func TestMetadataLog_without_its_quorum_state_only_a_sole_voter_continues(t *testing.T) {
	const dir = "/data/" + MetadataTopic + "-0"
	registers := func(id int32) *raftpb.Entry {
		return &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Data: registration(id)}
	}
	changes := func(kind raftpb.ConfChangeType, id int32) *raftpb.Entry {
		node := raftID(id)
		data, err := proto.Marshal(&raftpb.ConfChange{Type: kind.Enum(), NodeId: &node})
		testkit.Check(t, err)
		return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data}
	}
	for _, c := range []struct {
		name    string
		voters  []uint64
		entries []*raftpb.Entry
		goesOn  bool
	}{
		{"alone", voters(1), []*raftpb.Entry{{}, registers(1)}, true},
		{"alone with one that follows", voters(1),
			[]*raftpb.Entry{registers(1), changes(raftpb.ConfChangeAddLearnerNode, 2), registers(2)}, true},
		{"one of three that formed the cluster", voters(1, 2, 3), []*raftpb.Entry{{}, registers(1), registers(2)}, false},
		{"the first of several voters", voters(1), []*raftpb.Entry{registers(1),
			changes(raftpb.ConfChangeAddLearnerNode, 2), changes(raftpb.ConfChangeAddNode, 2)}, false},
		{"one that was let in", voters(2), []*raftpb.Entry{registers(2), changes(raftpb.ConfChangeAddLearnerNode, 1),
			registers(1)}, false},
		{"one whose log is empty", voters(1, 2, 3), nil, false},
	} {
		for _, damage := range []string{"", "{"} {
			files := vfs.NewMem(vfs.MemOptions{})
			open := func(voters []uint64) (*MetadataLog, controllerState, error) {
				return openMetadataLog(files, dir, raftID(1), voters, false, true, func() int64 { return 1 },
					slog.New(slog.DiscardHandler))
			}
			m, _, err := open(c.voters)
			testkit.Check(t, err)
			for i, e := range c.entries {
				index, term := uint64(i+1), uint64(1)
				e.Index, e.Term = &index, &term
			}
			testkit.Check(t, m.Write(&logWrite{entries: slices.Clone(c.entries), durable: true}))
			testkit.Check(t, m.Close())
			testkit.Check(t, files.Remove(path.Join(dir, QuorumStateFile)))
			if damage != "" {
				testkit.Check(t, vfs.ReplaceFile(files, dir, QuorumStateFile, []byte(damage)))
			} else if c.entries == nil {
				continue // as at the first start of a node
			}

			want := errVoteLost
			if c.goesOn {
				want = nil
			}
			_, _, err = open(nil)
			expect.ErrorIs(t, fmt.Sprintf("%s: opening the log with the quorum state %q", c.name, damage), err, want)
		}
	}
}

// A node alone that doesn't fsync leaves quorum-state out at its first start, and as it is later.
func TestMetadataLog_a_standalone_node_starts_without_a_sync(t *testing.T) {
	fs := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, fs.MkdirAll("/data"))
	state := "/data/" + MetadataTopic + "-0/" + QuorumStateFile
	for term := uint64(1); term < 6; term++ {
		syncs := 0
		fs.SetFault(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
				syncs++
			}
			return nil
		})
		s := openStored(t, fs, false)
		expect.RequireEqual(t, "term at the start", s.state.term, term-1)

		s.vote(term, 1)
		s.appendIn(term, nil)
		killed := fs.Clone()
		s.appendIn(term, registration(0))
		if term != 2 { // the start after the kill -9 makes the file
			expect.Equal(t, fmt.Sprint("syncs in term ", term), syncs, 0)
		}
		_, err := fs.Stat(state)
		expect.Equal(t, fmt.Sprintf("%s exists in term %d", QuorumStateFile, term), err == nil, term > 1)

		if term == 1 {
			fs = killed // before the node was registered
		} else if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
