package storage

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

const futureDir = "/other/t-0.future"

func openCopy(t *testing.T, o *observedLog, resumed bool) *Copy {
	c := NewCopy(o.Log, resumed)
	testkit.Check(t, c.Open(futureDir, OpenOptions{NowMillis: testNow, DataDir: o.dataDir.Load()}))
	return c
}

func wantProgress(t *testing.T, c *Copy, batches, lag int64) {
	t.Helper()
	gotSize, gotLag := c.Progress()
	wantEqual(t, "size and lag", []int64{gotSize, gotLag}, []int64{batches * recordBytes, lag})
}

// finishCopy switches the log to its copy, and returns the offsets to save.
func finishCopy(t *testing.T, o *observedLog, c *Copy) (saved Offsets) {
	busy, err := c.Finish(testNow, func(s Swap) error {
		defer s.Unmark()
		return s.SwitchTo("/other/t-0", func(offsets Offsets) error {
			saved = offsets
			return o.mem.Rename(futureDir, "/other/t-0")
		})
	})
	wantEqual(t, "Finish", []any{busy, err, o.Dir(), o.Moving(), o.Err()}, []any{false, nil, "/other/t-0", false, nil})
	return saved
}

func TestCopy_AdvancesByTheGivenSizeAndFollowsItsSource(t *testing.T) {
	o := keyedLog(t, "ab", "cd", "ef")
	wantProgress(t, NewCopy(o.Log, false), 0, 6)
	c := openCopy(t, o, false)
	advance := func(batches, want int64, wantNear bool) {
		t.Helper()
		copied, near, err := c.Advance(testNow, batches*recordBytes)
		wantEqual(t, "Advance", []any{copied, near, err}, []any{want * recordBytes, wantNear, nil})
	}
	advance(3, 3, false)
	wantProgress(t, c, 3, 3)
	testkit.Check(t, o.AdvanceLogStart(3))
	advance(1, 1, false)
	wantProgress(t, c, 2, 2)
	advance(3, 2, true)
	wantEqual(t, "durable", c.future.Load().DurableEndOffset(), 6)
	testkit.Check(t, o.TruncateTo(5))
	o.replicateEach(77, 78)
	testkit.Check(t, o.TruncateTo(6))
	advance(3, 1, true)
	o.rollSegment()
	want := readAll(t, o.Log, 1<<20)
	wantEqual(t, "offsets", finishCopy(t, o, c), Offsets{RecoveryPoint: 6, HighWatermark: 5, LogStart: 3})
	wantEqual(t, "batches, segments, snapshots", []any{readAll(t, o.Log, 1<<20), segmentsOf(o.Log), o.producers.snapshots},
		[]any{want, []int64{2, 4, 6}, []int64{2, 4, 6}})
	wantEqual(t, "synced after the move", o.syncsOf(func() error { o.replicateEach(0); return o.Sync() }), "6.log")
}

func TestCopy_IsNotNearWhileItsSourceGrowsAsFast(t *testing.T) {
	for appended, wantNear := range map[int]bool{1: true, 2: false} {
		o := keyedLog(t, "a")
		c := openCopy(t, o, false)
		o.Discard()
		source := openTest(t, o.mem.Clone(), o.Config(), OpenOptions{}) // another file system, so that the fault can append
		c.source = source
		records := slices.Concat(batch.NewBuilder().SetBaseOffset(1).Append(0, []byte("k"), []byte("v")).Build(),
			batch.NewBuilder().SetBaseOffset(2).Append(0, []byte("k"), []byte("v")).Build())[:int64(appended)*recordBytes]
		o.failing = func(op vfs.Op) error {
			if op.Kind == vfs.OpSyncDir && source.LogEndOffset() == 1 {
				testkit.Must(source.AppendAsFollower(testNow, records))
			}
			return nil
		}
		copied, near, err := c.Advance(testNow, 2*recordBytes)
		wantEqual(t, "Advance", []any{copied, near, err}, []any{int64(1+appended) * recordBytes, wantNear, nil})
	}
}

func TestCopy_ResumesAfterThePrefixThatStillMatches(t *testing.T) {
	for name, c := range map[string]struct {
		change       func(*observedLog)
		batches, lag int64
	}{
		"unchanged": {func(*observedLog) {}, 4, 0},
		"appended":  {func(o *observedLog) { o.replicateEach(0) }, 4, 1},
		"truncated": {func(o *observedLog) { testkit.Check(t, o.TruncateTo(103)) }, 3, 0},
		"replaced":  {func(o *observedLog) { testkit.Check(t, o.TruncateTo(101)); o.replicateEach(9, 3, 4) }, 1, 3},
		"earlier":   {func(o *observedLog) { testkit.Check(t, o.Reset(0)); o.replicateEach(0) }, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			o := indexedLog(t, 1, 2, 3, 4)
			first := openCopy(t, o, false)
			_, _, err := first.Advance(testNow, 1<<20)
			testkit.Check(t, err)
			first.Discard()
			first.Cancel()
			c.change(o)
			resumed, want := openCopy(t, o, true), readAll(t, o.Log, 1<<20)
			wantProgress(t, resumed, c.batches, c.lag)
			wantEqual(t, "a log start that the file names imply", finishCopy(t, o, resumed).LogStart, 0)
			wantEqual(t, "batches", readAll(t, o.Log, 1<<20), want)
		})
	}
}

func TestCopy_GivesUpAnEarlierCopyOnlyIfItIsUnusable(t *testing.T) {
	for _, c := range []struct {
		resumed bool
		cause   error
		stale   bool
	}{{true, ErrCorruptMessage, true}, {false, ErrCorruptMessage, false}, {true, syscall.EIO, false},
		{true, syscall.ENOSPC, false}} {
		o := keyedLog(t, "a")
		o.failing = failingOps(vfs.OpMkdir, "", c.cause)
		moving := NewCopy(o.Log, c.resumed)
		err := moving.Open(futureDir, OpenOptions{})
		wantError(t, "Open", err, c.cause)
		wantEqual(t, fmt.Sprintf("%+v", c), []bool{errors.Is(err, ErrStaleCopy),
			errors.Is(moving.Open(futureDir, OpenOptions{}), ErrStaleCopy)}, []bool{c.stale, false})
	}
}

func TestCopy_FinishesOnlyWhenLittleIsLeft(t *testing.T) {
	o := keyedLog(t)
	mustAppend(t, o.Log, produce{size: maxSwapBytes / 2})
	mustAppend(t, o.Log, produce{size: maxSwapBytes / 2})
	c := openCopy(t, o, false)
	finish := func(wantBusy bool, wantErr error) {
		t.Helper()
		busy, err := c.Finish(testNow, func(Swap) error { return errBoom })
		wantEqual(t, "busy", busy, wantBusy)
		wantError(t, "Finish", err, wantErr)
	}
	o.cleanMu.Lock()
	finish(true, nil)
	o.cleanMu.Unlock()
	finish(false, nil)
	finish(false, errBoom)
	mustAppend(t, o.Log, produce{})
	o.failing = failingOps(vfs.OpWrite, suffixLog, syscall.ENOSPC)
	finish(false, ErrNoSpace)
	_, near, err := c.Advance(testNow, 1<<20)
	wantEqual(t, "Advance without space", []bool{near, errors.Is(err, ErrNoSpace)}, []bool{false, true})
	o.failing = failingOps(vfs.OpSync, suffixLog, syscall.ENOSPC)
	_, near, err = c.Advance(testNow, 1<<20)
	wantEqual(t, "Advance without a sync", []bool{near, errors.Is(err, ErrNoSpace)}, []bool{false, true})
	o.Discard()
	finish(false, ErrClosed)
}

func TestCopy_MovesAnEmptyLogAndOneWhoseRecordsAreDeletedMeanwhile(t *testing.T) {
	o := keyedLog(t)
	finishCopy(t, o, openCopy(t, o, false))
	wantEqual(t, "snapshots and files of an empty log", []any{len(o.producers.snapshots), dirOf(t, o.mem, o.Dir())},
		[]any{0, []string{offsetFile(0, suffixLog), leaderEpochFile, partitionMetadataFile}})
	for copied := range int64(4) {
		o := keyedLog(t, "ab", "cd")
		c := openCopy(t, o, false)
		_, _, err := c.Advance(testNow, copied*recordBytes)
		testkit.Check(t, errors.Join(err, o.AdvanceLogStart(2)))
		wantEqual(t, "a log start that the file names imply", finishCopy(t, o, c).LogStart, 0)
		wantEqual(t, fmt.Sprint("after ", copied), []any{segmentsOf(o.Log), o.Size()}, []any{[]int64{2, 4}, 2 * recordBytes})
	}
}

func TestCopy_StartsWithTheProducersOfDeletedRecords(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	mustAppend(t, o.Log, txn(1, 0, 0))
	o.rollSegment()
	endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
	testkit.Check(t, o.AdvanceLogStart(1))
	c := openCopy(t, o, false)
	wantEqual(t, "producers of the copy", len(c.future.Load().Producers()), 1)
	finishCopy(t, o, c)
	o.Log = testkit.Must(OpenLog(o.mem, o.Dir(), testTP, testID, o.Config(), OpenOptions{CleanShutdown: true}))
	wantEqual(t, "aborted", testkit.Must(o.AbortedTxns(1, 2)), []AbortedTxn{{1, 0, 1, 2}})
}

func TestCopy_IsDurableBeforeItIsMarkedComplete(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	mustAppend(t, o.Log, txn(1, 0, 0))
	o.rollSegment()
	endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
	testkit.Check(t, o.AdvanceLogStart(1))
	var c *Copy
	wantEqual(t, "synced at the start", o.syncsOf(func() error { c = openCopy(t, o, false); return nil }),
		"1.snapshot.tmp")
	_, _, err := c.Advance(testNow, 1<<20)
	testkit.Check(t, err)
	wantEqual(t, "synced at the end", o.syncsOf(func() error { finishCopy(t, o, c); return nil }),
		"1.txnindex.tmp 1.txnindex t-0.future epochs 2.snapshot.tmp partition.metadata move-complete.tmp t-0.future")
}
