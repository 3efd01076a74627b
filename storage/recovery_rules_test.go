package storage

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestRecovery_ReportsWhatItTruncates(t *testing.T) {
	one := func(offset int64) []byte {
		return batch.NewBuilder().SetBaseOffset(offset).Append(0, []byte("k"), []byte("v")).Build()
	}
	padded := func(b []byte) []byte { return append(b, make([]byte, diskPage-len(b))...) }
	const far = MaxRelativeOffset
	for name, c := range map[string]struct {
		segments map[int64][]byte
		options  OpenOptions
		compact  bool
		end      int64
		want     []Truncation
	}{
		"zero padding": {segments: map[int64][]byte{0: padded(one(0))}, end: 1,
			want: []Truncation{{0, recordBytes, 1, diskPage - recordBytes, 0, ErrZeroedBatch, true}}},
		"padding in a closed segment": {segments: map[int64][]byte{0: padded(one(0)), 1: one(1), 2: one(2)}, end: 3,
			want: []Truncation{{0, recordBytes, 1, diskPage - recordBytes, 0, ErrZeroedBatch, true}}},
		"padding at the recovery point": {segments: map[int64][]byte{0: padded(one(0)), 1: one(1)}, end: 2,
			options: OpenOptions{RecoveryPoint: 1},
			want:    []Truncation{{0, recordBytes, 1, diskPage - recordBytes, 0, ErrZeroedBatch, true}}},
		"zeros below the recovery point": {segments: map[int64][]byte{0: padded(one(0)), 1: one(1)}, end: 2,
			options: OpenOptions{RecoveryPoint: 2}},
		"zeros and a gap at the recovery point": {segments: map[int64][]byte{0: padded(one(0)), 2: one(2)}, end: 3,
			options: OpenOptions{RecoveryPoint: 2}},
		"zeros for a lost batch": {segments: map[int64][]byte{0: padded(one(0)), 2: one(2), 3: one(3)}, end: 1,
			want: []Truncation{{0, recordBytes, 1, diskPage - recordBytes, 0, ErrZeroedBatch, false},
				{0, recordBytes, 1, 0, 2, nil, false}}},
		"zeros that end within a page": {segments: map[int64][]byte{0: append(padded(one(0)), 0), 1: one(1)}, end: 1,
			want: []Truncation{{0, recordBytes, 1, diskPage + 1 - recordBytes, 0, ErrZeroedBatch, false},
				{0, recordBytes, 1, 0, 1, nil, false}}},
		"a repeated offset": {segments: map[int64][]byte{5: padded(slices.Concat(one(5), one(5)))}, end: 6,
			want: []Truncation{{5, recordBytes, 6, diskPage - recordBytes, 0, ErrInvalidBatch, false}}},
		"the largest relative offset": {segments: map[int64][]byte{5: one(5 + far)}, end: 6 + far},
		"beyond it": {segments: map[int64][]byte{5: one(6 + far)}, end: 5,
			want: []Truncation{{5, 0, 5, recordBytes, 0, ErrInvalidBatch, false}}},
		"a gap": {segments: map[int64][]byte{0: one(0), 1: one(1), 5: one(5)}, end: 2,
			want: []Truncation{{1, recordBytes, 2, 0, 1, nil, false}}},
		"an allowed gap": {segments: map[int64][]byte{0: one(0), 5: one(5)}, options: OpenOptions{Gaps: true},
			end: 6},
		"a gap below the recovery": {segments: map[int64][]byte{0: one(0), 5: one(5)}, options: OpenOptions{RecoveryPoint: 5},
			end: 6},
		"a compacted gap": {segments: map[int64][]byte{0: one(0), 5: one(5)}, compact: true,
			options: OpenOptions{RecoveryPoint: -1, FirstDirty: 5}, end: 6},
		"a gap after the compacted part": {segments: map[int64][]byte{0: one(0), 5: one(5)}, compact: true,
			options: OpenOptions{RecoveryPoint: -1, FirstDirty: 4}, end: 1,
			want: []Truncation{{0, recordBytes, 1, 0, 1, nil, false}}},
		"a gap after a known recovery point": {segments: map[int64][]byte{0: one(0), 5: one(5)}, compact: true,
			options: OpenOptions{FirstDirty: 5}, end: 1, want: []Truncation{{0, recordBytes, 1, 0, 1, nil, false}}},
		"a gap without compaction": {segments: map[int64][]byte{0: one(0), 5: one(5)},
			options: OpenOptions{RecoveryPoint: -1, FirstDirty: 5}, end: 1,
			want: []Truncation{{0, recordBytes, 1, 0, 1, nil, false}}},
		"a gap that needs a new segment": {segments: map[int64][]byte{5: one(5), 6 + far: one(6 + far)}, end: 7 + far},
		"the longest gap that doesn't": {segments: map[int64][]byte{5: one(5), 5 + far: one(6 + far)}, end: 6,
			want: []Truncation{{5, recordBytes, 6, 0, 1, nil, false}}},
		"a gap before a batch that needs one": {segments: map[int64][]byte{5: one(5), 9: one(7 + far)}, end: 8 + far},
	} {
		o := newObservedLog(t, DefaultLogConfig())
		o.Discard()
		testkit.Check(t, o.mem.Remove(o.fileName(0, suffixLog)))
		for base, content := range c.segments {
			spit(t, o.mem, o.fileName(base, suffixLog), content)
		}

		o.open(configWith(func(cfg *LogConfig) { cfg.Compact = c.compact }), c.options)
		for i := range min(len(c.want), len(o.truncations)) {
			if errors.Is(o.truncations[i].Cause, c.want[i].Cause) {
				o.truncations[i].Cause = c.want[i].Cause
			}
		}
		expect.Equal(t, name+": log end offset", o.LogEndOffset(), c.end)
		expect.Equal(t, name+": reported truncations", o.truncations, c.want)
	}
}

func TestOpenLog_ReportsEveryReadErrorAndCancellation(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	mustAppend(t, o.Log, txn(1, 0, 0))
	o.rollSegment()
	endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
	o.Discard()

	for _, cause := range []error{syscall.ENXIO, ErrClosed} {
		for n, reached := 1, true; reached; n++ {
			mem, left := o.mem.Clone(), n
			due := func() bool { left--; return left == 0 }
			options := OpenOptions{DataDir: dataDirWith(mem, NewFileCache(9, 9)), Canceled: due}
			if !errors.Is(cause, ErrClosed) {
				options.Canceled = nil
				mem.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
					return op.Kind == vfs.OpRead && strings.HasSuffix(op.Name, suffixLog) && due()
				}, cause))
			}
			_, err := OpenLog(mem, o.Dir(), testTP, testID, o.Config(), options)
			reached = left <= 0
			what := fmt.Sprintf("OpenLog with %q at step %d", cause, n)
			if reached {
				expect.ErrorIs(t, what, err, cause)
			} else {
				expect.ErrorIs(t, what+", which it doesn't reach", err, nil)
			}
			expect.Equal(t, what+" leaves files open", len(options.DataDir.files.open) > 0, !reached)

			mem.SetFault(nil)
			expect.Equal(t, "aborted transactions at the start after "+what,
				len(testkit.Must(openTest(t, mem, o.Config(), OpenOptions{}).AbortedTxns(0, 2))), 1)
		}
	}
}

func TestOpenLog_ChecksTheTopicID(t *testing.T) {
	other, none := TopicID{9}, TopicID{}
	valid := "version: 0\ntopic_id: " + FormatID(testID)
	for _, c := range []struct {
		file       string
		id, stored TopicID
		reads      bool
		want       error
		after      TopicID
	}{
		{valid, testID, none, true, nil, testID}, {valid, none, none, true, nil, testID},
		{valid, testID, testID, false, nil, testID}, {valid, none, testID, false, nil, testID},
		{valid, other, none, true, ErrInconsistentTopicID, testID},
		{valid, other, testID, true, ErrInconsistentTopicID, testID},
		{valid[:len(valid)-2], other, none, true, nil, other}, {"version: 1" + valid[10:], other, none, true, nil, other},
		{"version: 0\n" + FormatID(testID), other, none, true, nil, other}, {"corrupt", none, none, true, nil, none},
	} {
		o := newObservedLog(t, DefaultLogConfig())
		o.Discard()
		spit(t, o.mem, o.Dir()+"/"+partitionMetadataFile, []byte(c.file))
		var err error
		reads := o.opsOf(vfs.OpRead, func() {
			_, err = OpenLog(o.mem, o.Dir(), testTP, c.id, o.Config(), OpenOptions{StoredID: c.stored})
		})
		after, _ := ReadTopicID(o.mem, o.Dir())
		what := fmt.Sprintf("OpenLog for the ID %s, with the stored ID %s and the file %q", FormatID(c.id),
			FormatID(c.stored), c.file)
		expect.ErrorIs(t, what, err, c.want)
		expect.Equal(t, what+" reads a file", len(reads) > 0, c.reads)
		expect.Equal(t, "topic ID in the file after "+what, after, c.after)
	}

	o := newObservedLog(t, DefaultLogConfig())
	o.failing = failingOps(vfs.OpWrite, partitionMetadataFile, syscall.ENOSPC)
	_, err := OpenLog(o.mem, "/data/t-1", testTP, testID, o.Config(), OpenOptions{})
	expect.ErrorIs(t, "OpenLog without space for partition.metadata", err, ErrNoSpace)
}

func TestOpenLog_WarnsOfACorruptTopicIDButNotOfAPartialOne(t *testing.T) {
	earlierTopic := string(partitionMetadataOf(TopicID{9, 9, 9}))
	for file, warnings := range map[string]int{"": 0, "vers": 0, earlierTopic[:30]: 0, earlierTopic[:30] + "?": 1} {
		o := newObservedLog(t, DefaultLogConfig())
		o.Discard()
		spit(t, o.mem, o.Dir()+"/"+partitionMetadataFile, []byte(file))
		var lines testkit.Lines
		testkit.Must(OpenLog(o.mem, o.Dir(), testTP, testID, o.Config(), OpenOptions{Logger: lines.Logger()})).Discard()
		got := lines.Take("partition.metadata is corrupt; rewriting it")
		expect.Equal(t, fmt.Sprintf("warnings for %q", file), len(got), warnings)
	}
}

// fullCheckpointer has no space for a log start the first few times.
type fullCheckpointer struct {
	noCheckpoints
	failures int
}

func (c *fullCheckpointer) SaveLogStart(int64) error {
	if c.failures--; c.failures >= 0 {
		return syscall.ENOSPC
	}
	return nil
}

func TestAdvanceLogStart_WithoutSpaceDeletesSegmentsInstead(t *testing.T) {
	for _, c := range []struct {
		offset, failures, start int64
		want                    error
	}{{1, 1, 0, ErrNoSpace}, {2, 9, 2, nil}, {3, 1, 3, nil}, {3, 9, 2, ErrNoSpace}} {
		o := keyedLog(t, "ab", "cd")
		o.checkpointer = &fullCheckpointer{failures: int(c.failures)}
		what := fmt.Sprintf("AdvanceLogStart(%d) with %d failed checkpoints", c.offset, c.failures)
		expect.ErrorIs(t, what, o.AdvanceLogStart(c.offset), c.want)
		expect.Equal(t, "log start offset after "+what, o.LogStartOffset(), c.start)
	}
}

func TestRecovery_RestoresEpochsAndAbortedTransactionsAtTheRecoveryPoint(t *testing.T) {
	for recoveryPoint := range int64(7) {
		for _, lose := range []string{"nothing", leaderEpochFile, suffixTxns} {
			t.Run(fmt.Sprintf("%s lost, recovery point %d", lose, recoveryPoint), func(t *testing.T) {
				o := newObservedLog(t, DefaultLogConfig())
				for n := range int32(3) {
					appendInEpoch(t, o.Log, n, txn(int64(n), 0, 0))
					testkit.Must(appendAsLeader(o, testNow, n, OriginCoordinator,
						batch.EndTxnMarker(0, int64(n), 0, batch.ControlAbort, 0)))
					if n == 1 {
						o.rollSegment()
					}
				}
				testkit.Check(t, o.Close(testNow))
				for _, name := range files(t, o.mem, lose) {
					spit(t, o.mem, name, []byte("corrupt"))
				}

				o.open(o.Config(), OpenOptions{RecoveryPoint: recoveryPoint})
				expect.Equal(t, "aborted transactions", mustListAborted(t, o.Log, 0, 6),
					[]AbortedTxn{{0, 0, 1, 2}, {1, 2, 3, 4}, {2, 4, 5, 6}})
				expect.Equal(t, "leader epochs", o.epochs.load(), []epochEntry{{0, 0}, {1, 2}, {2, 4}})
				expect.Equal(t, "recovery has warned", o.takeWarnings() > 0, lose != "nothing")

				testkit.Check(t, o.TruncateTo(3))
				expect.Equal(t, "aborted transactions after a truncation", mustListAborted(t, o.Log, 0, 6),
					[]AbortedTxn{{0, 0, 1, 2}})
			})
		}
	}
}

func TestClose_ReportsEachFailure(t *testing.T) {
	for n, failed := int64(1), true; failed; n++ {
		o := indexedLog(t, 1, 2, 3, 4)
		appendInEpoch(t, o.Log, 1, idem(1, 0, 0, 1))
		at := o.mem.Ops() + n
		o.failing = vfs.FailWhere(func(op vfs.Op) bool { return op.N == at }, syscall.EIO)
		err := o.Close(testNow)
		failed = o.mem.Ops() >= at
		what := fmt.Sprintf("Close whose operation %d fails", n)
		if failed {
			expect.ErrorIs(t, what, err, ErrStorage)
		} else {
			expect.ErrorIs(t, fmt.Sprintf("Close with fewer than %d operations", n), err, nil)
		}
		expect.Equal(t, "all batches are durable after a "+what, o.DurableEndOffset() == 105, !failed)
		_, err = o.Read(100, 105, 1, true)
		expect.ErrorIs(t, "read after a "+what, err, ErrClosed)
	}
}

func TestOpenLog_AppliesItsOptions(t *testing.T) {
	for _, marked := range []bool{false, true} {
		o, calls := keyedLog(t, "a"), 0
		o.reopen(true, func() {
			if marked {
				spit(t, o.mem, o.Dir()+"/"+moveMark, nil)
			}
		})
		o.open(o.Config(), OpenOptions{ProducerExpiryMillis: 5, OnMoveMark: func() { calls++ }})
		mustAppend(t, o.Log, idem(1, 0, 0, 1))
		expect.Equal(t, fmt.Sprintf("OnMoveMark is called once (%d calls)", calls), calls == 1, marked)
		expect.Equal(t, "a producer has expired before ProducerExpiryMillis", o.ProducersExpired(testNow+4), false)
		expect.Equal(t, "a producer has expired at ProducerExpiryMillis", o.ProducersExpired(testNow+5), true)
	}
}

func TestOpenLog_RebuildsLeaderEpochsThatTheFileDoesNotHave(t *testing.T) {
	for _, c := range []struct {
		file                    string
		recoveryPoint, warnings int
	}{{"0\n0\n", 100, 0}, {"0\n0\n", 101, 1}, {"corrupt", 100, 1}, {"0\n1\n1 100\n", 100, 0},
		{"0\n2\n1 100\n2 101\n", 100, 0},
		{"0\n3\n1 100\n3 102\n4 103\n", 100, 0}, {"0\n3\n1 100\n3 102\n4 900\n", 100, 0}} {
		o := indexedLog(t)
		o.replicate(100, 2, 1, 0)
		o.replicate(102, 2, 3, 0)
		o.replicate(104, 1, -1, 0)
		o.rollSegment()
		o.replicate(105, 1, 5, 0)
		spit(t, o.mem, o.Dir()+"/"+leaderEpochFile, []byte(c.file))
		o.open(o.Config(), OpenOptions{RecoveryPoint: int64(c.recoveryPoint)})
		with := fmt.Sprintf("with the checkpoint %q and the recovery point %d", c.file, c.recoveryPoint)
		expect.Equal(t, "leader epochs "+with, o.epochs.load(), []epochEntry{{1, 100}, {3, 102}, {5, 105}})
		expect.Equal(t, "warnings "+with, o.takeWarnings(), c.warnings)
	}
}

func TestOpenLog_RecoversIfTheEndIsNotThatOfACleanShutdown(t *testing.T) {
	for suffix, content := range map[string][]byte{suffixLog: {1},
		suffixIndex: appendOffsetEntries(nil, []offsetEntry{{4, int32(5 * recordBytes)}})} {
		t.Run(suffix, func(t *testing.T) {
			o := indexedLog(t, 1, 2, 3, 4, 5, 6)
			o.reopen(true, func() {
				name := o.fileName(100, suffix)
				spit(t, o.mem, name, append(slurp(t, o.mem, name), content...))
			})
			o.wantIndexesOf(100)
			expect.Equal(t, "log end offset", o.LogEndOffset(), 106)
			expect.Equal(t, "size of the log", o.Size(), 6*recordBytes)
			expect.Equal(t, "startup has warned", o.takeWarnings() > 0, true)
		})
	}
}
