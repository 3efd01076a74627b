package quorum

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func entriesOf(term uint64, indexes ...uint64) (entries []*raftpb.Entry) {
	for _, index := range indexes {
		entries = append(entries, &raftpb.Entry{Index: &index, Term: &term, Data: registration(0)})
	}
	return entries
}

func openQuietly(fs vfs.FS, voters []uint64, joining bool) (*MetadataLog, controllerState, error) {
	return openMetadataLog(fs, damagedDir, 1, voters, joining, false, func() int64 { return 1 },
		slog.New(slog.DiscardHandler))
}

func TestWasOnlyVoter_NeedsProofFromTheLog(t *testing.T) {
	change := func(kind raftpb.ConfChangeType, id uint64) *raftpb.Entry {
		return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(),
			Data: testkit.Must(proto.Marshal(&raftpb.ConfChange{Type: &kind, NodeId: &id}))}
	}
	self, other, learner := &raftpb.Entry{Data: registration(0)}, &raftpb.Entry{Data: registration(1)},
		change(raftpb.ConfChangeAddLearnerNode, 2)
	for name, c := range map[string]struct {
		snapshotVoters []uint64
		entries        []*raftpb.Entry
		want           bool
	}{
		"nothing": {}, "its registration": {nil, []*raftpb.Entry{{}, self}, true},
		"an initial voter":  {nil, []*raftpb.Entry{self, other}, false},
		"a learner":         {nil, []*raftpb.Entry{self, learner, other}, true},
		"only a learner":    {nil, []*raftpb.Entry{learner, other}, false},
		"a promotion":       {nil, []*raftpb.Entry{self, change(raftpb.ConfChangeAddNode, 2)}, false},
		"its own promotion": {nil, []*raftpb.Entry{self, change(raftpb.ConfChangeAddNode, 1)}, true},
		"a corrupt change":  {nil, []*raftpb.Entry{self, {Type: raftpb.EntryConfChange.Enum(), Data: []byte{0xff}}}, false},
		"its snapshot":      {[]uint64{1}, []*raftpb.Entry{other}, true}, "another's snapshot": {[]uint64{2}, nil, false},
		"a snapshot of two": {[]uint64{1, 2}, nil, false},
	} {
		s := &controllerState{Entries: c.entries}
		if c.snapshotVoters != nil {
			conf := &raftpb.ConfState{Voters: c.snapshotVoters}
			s.Snapshot = &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{ConfState: conf}}
		}
		expect.Equal(t, "wasOnlyVoter with "+name, wasOnlyVoter(1, s), c.want)
	}
}

func TestMetadataLog_RestoresItsTermVoteAndJoiningState(t *testing.T) {
	for entryTerm, vote := range map[uint64]uint64{2: 3, 3: 3, 4: 0} {
		fs := vfs.NewMem(vfs.MemOptions{})
		m, state, err := openQuietly(fs, []uint64{2, 3}, true)
		expect.RequireNoError(t, "creating the log", err)
		expect.Equal(t, "joining of a new log", state.joining, true)
		testkit.Check(t, m.Write(&logWrite{newState: true, term: 3, entries: entriesOf(entryTerm, 1)}))
		testkit.Check(t, m.Write(&logWrite{newState: true, term: 3, vote: 3}))

		for _, joining := range []bool{true, false} {
			testkit.Check(t, m.Close())
			m, state, err = openQuietly(fs, nil, !joining)
			with := fmt.Sprintf(" with an entry of term %d, caught up %v", entryTerm, !joining)
			expect.RequireNoError(t, "opening the log"+with, err)
			expect.Equal(t, "term"+with, state.term, max(entryTerm, 3))
			expect.Equal(t, "vote"+with, state.vote, vote)
			expect.Equal(t, "voters"+with, state.voters, []uint64{2, 3})
			expect.Equal(t, "joining"+with, state.joining, joining)
			testkit.Check(t, m.markCaughtUp())
		}
	}

	for state, skips := range map[*quorumState]bool{{Version: 1, Voters: []uint64{1}}: true, {Voters: []uint64{1}}: false,
		{Version: 1, Voters: []uint64{1, 2}}: false, {Version: 1, Voters: []uint64{1}, Committed: 4}: false,
		{Version: 1, Voters: []uint64{1}, Joining: true}: false} {
		m := &MetadataLog{self: 1, stored: *state}
		expect.Equal(t, fmt.Sprintf("maySkipStateFile with %+v", *state), m.maySkipStateFile(), skips)
	}
}

func TestMetadataLog_WithoutAStateFileOpensOnlyIfNothingWasCommitted(t *testing.T) {
	for name, c := range map[string]struct {
		file string
		data []byte
		want error
	}{"an empty entry": {"other", nil, nil}, "records": {"other", registration(1), errVoteLost},
		"a cluster node": {"../" + dirs.FormationFile, nil, errVoteLost},
		"a corrupt file": {QuorumStateFile, nil, errVoteLost}} {
		fs := vfs.NewMem(vfs.MemOptions{})
		openStored(t, fs, false).append(c.data)
		testkit.Check(t, vfs.WriteFile(fs, path.Join(damagedDir, c.file), nil, false))
		_, _, err := openQuietly(fs, nil, false)
		expect.ErrorIs(t, "opening the log with "+name, err, c.want)
	}
}

func TestMetadataLog_KeepsThePreviousSnapshotAndItsEntries(t *testing.T) {
	fs := vfs.NewMem(vfs.MemOptions{})
	s := openStored(t, fs, true)
	testkit.Check(t, s.Write(&logWrite{newState: true, term: 1, entries: entriesOf(1, 1, 2, 3, 4, 5, 6, 7, 8)}))
	conf := &raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{4}}
	for _, step := range []struct {
		trim, snapshot uint64
		start          int64
		kept           []uint64
	}{{1, 2, 0, []uint64{2}}, {1, 4, 1, []uint64{2, 4}}, {3, 4, 1, []uint64{2, 4}}, {7, 8, 4, []uint64{4, 8}}} {
		testkit.Check(t, errors.Join(s.writeSnapshot(step.snapshot, 1, conf, (&metadata.Image{}).EncodeSnapshot()),
			s.trim(step.trim, step.snapshot)))
		var names []string
		for _, index := range step.kept {
			names = append(names, checkpointName(index, 1))
		}
		after := fmt.Sprintf(" after trim(%d, %d)", step.trim, step.snapshot)
		expect.Equal(t, "log start offset"+after, s.log.LogStartOffset(), step.start)
		expect.Equal(t, "snapshots"+after, testkit.Must(s.snapshots()), names)
	}

	for _, content := range [][]byte{nil, make([]byte, 4), make([]byte, 9)} {
		testkit.Check(t, vfs.ReplaceFile(fs, damagedDir, checkpointName(8, 1), content))
		_, state, err := openQuietly(fs, nil, false)
		with := fmt.Sprintf(" with a last snapshot of %d zero bytes", len(content))
		expect.ErrorIs(t, "opening the log"+with, err, nil)
		expect.Equal(t, "entries after the previous snapshot"+with, len(state.Entries), 4)
		expect.Equal(t, "learners"+with, state.Snapshot.GetMetadata().GetConfState().GetLearners(), []uint64{4})
	}

	testkit.Check(t, vfs.ReplaceFile(fs, damagedDir, checkpointName(9, 1), nil))
	_, _, err := openQuietly(fs, nil, false)
	expect.ErrorIs(t, "a corrupt snapshot beyond the log's end", err, ErrMetadataCorrupt)

	for _, name := range []string{"x" + CheckpointSuffix, "1-1" + CheckpointSuffix, checkpointName(1, 1) + ".tmp"} {
		_, ok := parseCheckpointName(name)
		expect.Equal(t, "parseCheckpointName accepts "+name, ok, false)
	}
}

func TestMetadataLog_ReplacesEntriesAndRepeatsNothingOfAWrite(t *testing.T) {
	fs := vfs.NewMem(vfs.MemOptions{})
	s := openStored(t, fs, true)
	jobs := []diskJob{{write: &raftWrite{logWrite: logWrite{newState: true, term: 1, entries: entriesOf(1, 1, 2, 3),
		durable: true}}},
		{write: &raftWrite{logWrite: logWrite{entries: entriesOf(2, 1, 2)}}}, {write: &raftWrite{}}}
	w := combineWrites(jobs)
	expect.Equal(t, "entries of the combined write", len(w.entries), 2)
	expect.Equal(t, "durable of the combined write", w.durable, true)
	expect.Equal(t, "newState of the combined write", w.newState, true)
	expect.Equal(t, "the combined write is empty", w.empty(), false)

	testkit.Check(t, s.Write(&w))
	expect.Equal(t, "the combined write is empty after Write", w.empty(), true)

	testkit.Check(t, s.Write(&logWrite{entries: entriesOf(3, 2, 3)}))
	var terms []uint64
	for _, e := range openStored(t, fs, true).state.Entries {
		terms = append(terms, e.GetTerm())
	}
	expect.Equal(t, "terms of the stored entries", terms, []uint64{2, 3, 3})

	for _, w := range []logWrite{{newState: true}, {changed: 1}, {snapshot: &raftpb.Snapshot{}}} {
		expect.Equal(t, fmt.Sprintf("the write %+v is empty", w), w.empty(), false)
	}
}

func TestMetadataSpace_UsesItsReserveOnlyForSmallChangesWithoutPartitions(t *testing.T) {
	fs := vfs.NewMem(vfs.MemOptions{})
	s := openStored(t, fs, true)
	var probed int64
	fs.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
		if op.Kind == vfs.OpWrite && path.Base(op.Name) == ProbeFile {
			probed += op.Len
		}
		return false
	}, nil))
	const largest = metadataReserve - metadataSlack
	for _, c := range []struct{ bytes, partitions, probed int }{{largest, 0, 0}, {largest + 1, 0, metadataReserve + 1},
		{5, 2, 5 + metadataSlack + 2*partitionFiles}} {
		probed = 0
		testkit.Check(t, s.Admit(c.bytes, c.partitions))
		expect.Equal(t, fmt.Sprintf("bytes probed by Admit(%d, %d)", c.bytes, c.partitions), int(probed), c.probed)
	}

	for _, cause := range []error{syscall.ENOSPC, vfs.ErrBudget} {
		full := true
		fs.SetFault(func(op vfs.Op) error {
			full = full && (op.Kind != vfs.OpRemove || path.Base(op.Name) != MetadataReserveFile)
			if full && op.Kind == vfs.OpWrite {
				return cause
			}
			return nil
		})
		s.vote(s.stored.Term+1, 1)
		expect.Equal(t, fmt.Sprintf("the reserve was released after %q", cause), !full, true)
		expect.Equal(t, fmt.Sprintf("restored reserve after %q", cause), newMetadataSpace(fs, damagedDir).reserved,
			metadataReserve)
	}

	expect.Equal(t, "releaseReserve of the whole reserve", s.space.releaseReserve(metadataReserve), true)
	expect.Equal(t, "releaseReserve without a reserve", s.space.releaseReserve(1), false)
	testkit.Check(t, vfs.ReplaceFile(fs, damagedDir, MetadataReserveFile, []byte("short")))
	expect.Equal(t, "size of a short reserve", newMetadataSpace(fs, damagedDir).reserved, int64(len("short")))
}

func TestFindCorruption_ToleratesOnlyATornTailOrWhatACheckpointCovers(t *testing.T) {
	fs, all := logToCorrupt(t, 0, false)
	size := len(all) / damagedEntries
	entries := func(from, to int, corrupt ...int) []byte {
		b := slices.Clone(all)
		for _, offset := range corrupt {
			b[(offset+1)*size-2]++
		}
		return b[from*size : to*size]
	}
	type segments = map[int64][]byte
	for name, c := range map[string]struct {
		segments        segments
		covered, closed int64
		first           int64 // the first segment afterwards, or -1 for ErrMetadataCorrupt
	}{
		"intact":                        {segments{0: entries(0, 3), 3: entries(3, 6)}, 0, 0, 0},
		"a gap":                         {segments{0: entries(0, 2), 3: entries(3, 6)}, 2, 0, -1},
		"a covered gap":                 {segments{0: entries(0, 2), 3: entries(3, 6)}, 3, 0, 3},
		"a segment's end":               {segments{0: entries(0, 3, 2), 3: entries(3, 6)}, 2, 0, -1},
		"a covered segment's end":       {segments{0: entries(0, 3, 2), 3: entries(3, 6)}, 3, 0, 3},
		"the middle":                    {segments{0: entries(0, 6, 2, 3)}, 3, 0, -1},
		"the covered middle":            {segments{0: entries(0, 6, 2, 3)}, 4, 0, 4},
		"the last entry":                {segments{0: entries(0, 6, 5)}, 0, 5, 0},
		"the last entry, once closed":   {segments{0: entries(0, 6, 5)}, 5, 6, -1},
		"the covered last entry":        {segments{0: entries(0, 6, 5)}, 6, 6, 0},
		"closed after the checkpoint":   {segments{0: entries(0, 6, 4, 5)}, 5, 6, -1},
		"a wrong offset":                {segments{0: slices.Concat(entries(0, 2), entries(1, 2))}, 2, 0, -1},
		"an old entry after a torn one": {segments{0: slices.Concat(entries(0, 3, 2), entries(2, 3))}, 0, 0, 0},
	} {
		testkit.Check(t, errors.Join(fs.RemoveAll(damagedDir), fs.MkdirAll(damagedDir)))
		for base, b := range c.segments {
			testkit.Check(t, vfs.ReplaceFile(fs, damagedDir, storage.SegmentFileName(base, storage.FileLog), b))
		}
		testkit.Check(t, errors.Join(vfs.ReplaceFile(fs, damagedDir, storage.SegmentFileName(c.closed, storage.FileSnapshot),
			nil),
			vfs.ReplaceFile(fs, damagedDir, storage.SegmentFileName(9, storage.FileLog)+".deleted", nil)))

		var wantErr error
		if c.first < 0 {
			wantErr = ErrMetadataCorrupt
		}
		expect.ErrorIs(t, name+": findCorruption", findCorruption(fs, damagedDir, c.covered, slog.New(slog.DiscardHandler)),
			wantErr)
		left := &corruptionSearch{fs: fs, dir: damagedDir}
		testkit.Check(t, left.list())
		expect.Equal(t, name+": base offset of the first segment", left.bases[0], max(c.first, 0))
	}
}

func TestReadStoredQuorum_FindsAnyTraceOfAnEarlierRun(t *testing.T) {
	for _, c := range []struct {
		file, content string
		want          bool
	}{{damagedSegment, "", false}, {damagedSegment, "x", true}, {MetadataReserveFile, "x", false},
		{checkpointName(1, 1), "", true},
		{QuorumStateFile, "{", true}} {
		fs := vfs.NewMem(vfs.MemOptions{})
		testkit.Check(t, errors.Join(fs.MkdirAll(damagedDir), vfs.ReplaceFile(fs, damagedDir, c.file, []byte(c.content))))
		expect.Equal(t, fmt.Sprintf("stored quorum with %q in %s", c.content, c.file),
			testkit.Must(ReadStoredQuorum(fs, "/data")), StoredQuorum{Exists: c.want})
	}
}
