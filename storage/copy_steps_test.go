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

const futureDir = "/other/t-0.future"

// openCopy starts or resumes a copy of the log into futureDir.
func openCopy(t *testing.T, o *observedLog, resumed bool) *Copy {
	t.Helper()
	c := NewCopy(o.Log, resumed)
	testkit.Check(t, c.Open(futureDir, OpenOptions{NowMillis: testNow, DataDir: o.dataDir.Load()}))
	return c
}

func wantProgress(t *testing.T, c *Copy, batches, lag int64) {
	t.Helper()
	gotSize, gotLag := c.Progress()
	expect.Equal(t, "size of the copy", gotSize, batches*recordBytes)
	expect.Equal(t, "lag of the copy", gotLag, lag)
}

// finishCopy switches the log to its copy, and returns the offsets to save.
func finishCopy(t *testing.T, o *observedLog, c *Copy) (saved Offsets) {
	t.Helper()
	busy, err := c.Finish(testNow, func(s Swap) error {
		defer s.Unmark()
		return s.SwitchTo("/other/t-0", func(offsets Offsets) error {
			saved = offsets
			return o.mem.Rename(futureDir, "/other/t-0")
		})
	})
	expect.ErrorIs(t, "Finish", err, nil)
	expect.Equal(t, "Finish reports a busy log", busy, false)
	expect.Equal(t, "directory after Finish", o.Dir(), "/other/t-0")
	expect.Equal(t, "the log is moving after Finish", o.Moving(), false)
	expect.ErrorIs(t, "Log.Err after Finish", o.Err(), nil)
	return saved
}

func TestCopy_AdvancesByTheGivenSizeAndFollowsItsSource(t *testing.T) {
	o := keyedLog(t, "ab", "cd", "ef")
	wantProgress(t, NewCopy(o.Log, false), 0, 6)
	c := openCopy(t, o, false)
	advance := func(batches, want int64, wantNear bool) {
		t.Helper()
		copied, near, err := c.Advance(testNow, batches*recordBytes)
		expect.ErrorIs(t, "Advance", err, nil)
		expect.Equal(t, "bytes that Advance copied", copied, want*recordBytes)
		expect.Equal(t, "the copy is near its source", near, wantNear)
	}

	advance(3, 3, false)
	wantProgress(t, c, 3, 3)
	testkit.Check(t, o.AdvanceLogStart(3))
	advance(1, 1, false)
	wantProgress(t, c, 2, 2)
	advance(3, 2, true)
	expect.Equal(t, "durable end offset of the copy", c.future.Load().DurableEndOffset(), 6)

	testkit.Check(t, o.TruncateTo(5))
	o.replicateEach(77, 78)
	testkit.Check(t, o.TruncateTo(6))
	advance(3, 1, true)

	o.rollSegment()
	want := readAll(t, o.Log, 1<<20)
	expect.Equal(t, "offsets to save", finishCopy(t, o, c), Offsets{RecoveryPoint: 6, HighWatermark: 5, LogStart: 3})
	expect.Equal(t, "batches after the move", readAll(t, o.Log, 1<<20), want)
	expect.Equal(t, "segments after the move", segmentsOf(o.Log), []int64{2, 4, 6})
	expect.Equal(t, "snapshots after the move", o.producers.snapshots, []int64{2, 4, 6})
	expect.Equal(t, "files synced after the move", o.syncsOf(func() error { o.replicateEach(0); return o.Sync() }),
		"6.log")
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
		when := fmt.Sprintf("while the source gets %d batches", appended)
		expect.ErrorIs(t, "Advance "+when, err, nil)
		expect.Equal(t, "bytes copied "+when, copied, int64(1+appended)*recordBytes)
		expect.Equal(t, "the copy is near "+when, near, wantNear)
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
			expect.Equal(t, "log start offset to save, which the file names imply", finishCopy(t, o, resumed).LogStart, 0)
			expect.Equal(t, "batches after the move", readAll(t, o.Log, 1<<20), want)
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
		what := fmt.Sprintf("Open that fails with %q (resumed: %t)", c.cause, c.resumed)
		expect.ErrorIs(t, what, err, c.cause)
		expect.Equal(t, what+" reports a stale copy", errors.Is(err, ErrStaleCopy), c.stale)
		err = moving.Open(futureDir, OpenOptions{})
		expect.Equal(t, "the second "+what+" reports a stale copy", errors.Is(err, ErrStaleCopy), false)
	}
}

func TestCopy_FinishesOnlyWhenLittleIsLeft(t *testing.T) {
	o := keyedLog(t)
	mustAppend(t, o.Log, produce{size: maxSwapBytes / 2})
	mustAppend(t, o.Log, produce{size: maxSwapBytes / 2})
	c := openCopy(t, o, false)
	finish := func(when string, wantBusy bool, wantErr error) {
		t.Helper()
		busy, err := c.Finish(testNow, func(Swap) error { return errBoom })
		expect.Equal(t, "Finish reports a busy log "+when, busy, wantBusy)
		expect.ErrorIs(t, "Finish "+when, err, wantErr)
	}

	o.cleanMu.Lock()
	finish("during a compaction", true, nil)
	o.cleanMu.Unlock()
	finish("with much left to copy", false, nil)
	finish("with little left to copy, and a swap that fails", false, errBoom)

	mustAppend(t, o.Log, produce{})
	o.failing = failingOps(vfs.OpWrite, suffixLog, syscall.ENOSPC)
	finish("without space", false, ErrNoSpace)
	_, near, err := c.Advance(testNow, 1<<20)
	expect.ErrorIs(t, "Advance without space to write", err, ErrNoSpace)
	expect.Equal(t, "the copy is near without space to write", near, false)

	o.failing = failingOps(vfs.OpSync, suffixLog, syscall.ENOSPC)
	_, near, err = c.Advance(testNow, 1<<20)
	expect.ErrorIs(t, "Advance without space to sync", err, ErrNoSpace)
	expect.Equal(t, "the copy is near without space to sync", near, false)

	o.Discard()
	finish("of a closed log", false, ErrClosed)
}

func TestCopy_MovesAnEmptyLogAndOneWhoseRecordsAreDeletedMeanwhile(t *testing.T) {
	o := keyedLog(t)
	finishCopy(t, o, openCopy(t, o, false))
	expect.Equal(t, "snapshots of an empty log", len(o.producers.snapshots), 0)
	expect.Equal(t, "files of an empty log", dirOf(t, o.mem, o.Dir()),
		[]string{offsetFile(0, suffixLog), leaderEpochFile, partitionMetadataFile})

	for copied := range int64(4) {
		o := keyedLog(t, "ab", "cd")
		c := openCopy(t, o, false)
		_, _, err := c.Advance(testNow, copied*recordBytes)
		testkit.Check(t, errors.Join(err, o.AdvanceLogStart(2)))
		when := fmt.Sprintf("with a deletion after %d copied batches", copied)
		expect.Equal(t, "log start offset to save "+when, finishCopy(t, o, c).LogStart, 0) // the file names imply it
		expect.Equal(t, "segments "+when, segmentsOf(o.Log), []int64{2, 4})
		expect.Equal(t, "size "+when, o.Size(), 2*recordBytes)
	}
}

func TestCopy_StartsWithTheProducersOfDeletedRecords(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	mustAppend(t, o.Log, txn(1, 0, 0))
	o.rollSegment()
	endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
	testkit.Check(t, o.AdvanceLogStart(1))
	c := openCopy(t, o, false)
	expect.Equal(t, "producers of the copy", len(c.future.Load().Producers()), 1)
	finishCopy(t, o, c)
	o.Log = testkit.Must(OpenLog(o.mem, o.Dir(), testTP, testID, o.Config(), OpenOptions{CleanShutdown: true}))
	expect.Equal(t, "aborted transactions after the move", mustListAborted(t, o.Log, 1, 2), []AbortedTxn{{1, 0, 1, 2}})
}

func TestCopy_IsDurableBeforeItIsMarkedComplete(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	mustAppend(t, o.Log, txn(1, 0, 0))
	o.rollSegment()
	endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
	testkit.Check(t, o.AdvanceLogStart(1))

	var c *Copy
	expect.Equal(t, "files synced by Open", o.syncsOf(func() error { c = openCopy(t, o, false); return nil }),
		"1.snapshot.tmp")
	advanced := o.syncsOf(func() error { _, _, err := c.Advance(testNow, 1<<20); return err })
	expect.Equal(t, "Advance has synced the transaction index, among "+advanced,
		slices.Contains(strings.Fields(advanced), "1.txnindex"), true)
	expect.Equal(t, "files synced by Finish", o.syncsOf(func() error { finishCopy(t, o, c); return nil }),
		"epochs 2.snapshot.tmp partition.metadata move-complete.tmp t-0.future")
}

// The swap blocks appends, so on a slow disk, fsyncs for each segment would look like a stall.
func TestCopy_SwapsWithTheSameSyncsHoweverManySegmentsHaveAbortedTransactions(t *testing.T) {
	syncsOfSwap := func(segments int) int {
		o := newObservedLog(t, DefaultLogConfig())
		for producer := range int64(segments) {
			appendInEpoch(t, o.Log, 1, txn(producer, 0, 0))
		}
		o.rollSegment()
		start := o.LogEndOffset()
		for producer := range int64(segments) {
			marker := batch.EndTxnMarker(0, producer, 0, batch.ControlAbort, 0)
			testkit.Must(appendAsLeader(o, testNow, 1, OriginCoordinator, marker))
			o.rollSegment()
		}

		// Without the first segment and its snapshot, only the indexes know where the transactions began.
		o.SetHighWatermark(o.LogEndOffset())
		testkit.Check(t, o.AdvanceLogStart(start))
		testkit.Must(o.ApplyRetention(testNow, o.LogEndOffset()))
		testkit.Check(t, o.fs.Remove(o.Dir()+"/"+offsetFile(start, suffixSnapshot)))
		want := mustListAborted(t, o.Log, start, o.LogEndOffset())
		expect.RequireEqual(t, "aborted transactions before the move", len(want), segments)

		c := openCopy(t, o, false)
		_, _, err := c.Advance(testNow, 1<<20)
		testkit.Check(t, err)
		synced := o.syncsOf(func() error { finishCopy(t, o, c); return nil })
		expect.Equal(t, "aborted transactions after the move", mustListAborted(t, o.Log, start, o.LogEndOffset()), want)
		return len(strings.Fields(synced))
	}
	expect.Equal(t, "syncs during the swap of 20 segments, compared with 2", syncsOfSwap(20), syncsOfSwap(2))
}
