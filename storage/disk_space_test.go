package storage

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// filledBytes is the size of a batch of fill.
var filledBytes = int64(len(produce{size: 100}.batch()))

// logOfPairs returns a log with n batches of fill, two in each segment.
func logOfPairs(t *testing.T, n int, change func(*LogConfig)) *Log {
	cfg := testConfig()
	cfg.SegmentBytes = 2 * int(filledBytes)
	change(&cfg)
	l := openTest(t, testDirFS(t), cfg, OpenOptions{})
	fill(t, l, n)
	return l
}

func bytesInFiles(l *Log, prefix string) (n int64) {
	for _, f := range testkit.Must(l.fs.ReadDir(l.Dir())) {
		name, _ := ParseFileName(f.Name())
		if strings.HasPrefix(f.Name(), prefix) && name.Base >= 0 && name.Kind != FileSnapshot {
			n += testkit.Must(f.Info()).Size()
		}
	}
	return n
}

func TestEarlyDeletion_TakesOnlyClosedSegmentsBelowTheHighWatermark(t *testing.T) {
	l := logOfPairs(t, 5, func(*LogConfig) {})
	for _, c := range []struct {
		i             int
		highWatermark int64
		ok            bool
	}{{0, 2, true}, {0, 1, false}, {1, 4, true}, {2, 5, false}} {
		newest, size, ok, err := l.ClosedSegment(c.i, c.highWatermark)
		var wantNewest, wantSize int64
		if base := int64(2 * c.i); c.ok {
			wantNewest, wantSize = testNow+1000*(base+1), bytesInFiles(l, offsetFile(base, ""))
		}
		what := fmt.Sprintf("segment %d with the high watermark %d", c.i, c.highWatermark)
		expect.ErrorIs(t, "ClosedSegment for "+what, err, nil)
		expect.Equal(t, what+" can be deleted", ok, c.ok)
		expect.Equal(t, "max timestamp of "+what, newest, wantNewest)
		expect.Equal(t, "size of "+what, size, wantSize)
	}

	drop := func(highWatermark int64, n int) int {
		segments, _, err := l.DropOldest(testNow, highWatermark, n)
		testkit.Check(t, err)
		return segments
	}
	expect.Equal(t, "segments dropped with the high watermark in the first one", drop(1, 9), 0)
	expect.Equal(t, "segments dropped with a limit of 0", drop(5, 0), 0)
	expect.Equal(t, "segments dropped with the high watermark after the first one", drop(2, 9), 1)
	expect.Equal(t, "segments dropped with the high watermark at the end", drop(5, 9), 1)
	expect.Equal(t, "segments dropped when only the active one is left", drop(5, 9), 0)

	roll := func(minBytes int64) bool { return testkit.Must(l.RollActive(testNow, minBytes)) }
	expect.Equal(t, "a segment below the minimum size is rolled", roll(filledBytes+1), false)
	expect.Equal(t, "a segment of the minimum size is rolled", roll(filledBytes), true)
	expect.Equal(t, "an empty segment is rolled", roll(0), false)

	expect.Equal(t, "DiskBytes with .deleted files", l.DiskBytes(), bytesInFiles(l, ""))
	testkit.Check(t, l.RemoveDeleted(testNow))
	expect.Equal(t, "DiskBytes after their removal", l.DiskBytes(), bytesInFiles(l, ""))

	fill(t, l, 1)
	testkit.Check(t, l.Close(testNow))
	rolled, err := l.RollActive(testNow, 0)
	expect.ErrorIs(t, "RollActive of a closed log", err, ErrClosed)
	expect.Equal(t, "a closed log is rolled", rolled, false)
}

func TestRetentionDueAndRemovalDue_PredictTheirOperations(t *testing.T) {
	l := logOfPairs(t, 3, func(cfg *LogConfig) { cfg.RetentionMillis, cfg.FileDeleteDelayMillis = 10_000, 500 })
	const expired = testNow + 11_001
	expect.Equal(t, "retention is due before a segment expires", l.RetentionDue(testNow, 3), false)
	expect.Equal(t, "retention is due with the high watermark in the expired segment", l.RetentionDue(expired, 1), false)
	expect.Equal(t, "retention is due with an expired segment", l.RetentionDue(expired, 3), true)
	expect.Equal(t, "a removal is due before a deletion", l.RemovalDue(2*testNow), false)

	expect.Equal(t, "deleted segments", mustRetain(t, l, expired, 3), 1)
	expect.Equal(t, "a removal is due before the delay", l.RemovalDue(expired+499), false)
	expect.Equal(t, "a removal is due after the delay", l.RemovalDue(expired+500), true)

	l.Discard()
	expect.Equal(t, "retention is due after Discard", l.RetentionDue(2*testNow, 3), false)
}

func TestRetain_WithoutSpaceForANewSegmentDeletesTheClosedOnes(t *testing.T) {
	l := logOfPairs(t, 5, func(cfg *LogConfig) { cfg.RetentionMillis = 0 })
	l.fs.(*vfs.Mem).SetFault(vfs.FailWhere(func(op vfs.Op) bool {
		return op.Kind == vfs.OpCreate && strings.HasSuffix(op.Name, suffixLog)
	}, syscall.ENOSPC))
	expect.Equal(t, "deleted segments", mustRetain(t, l, 2*testNow, 5), 2)
	deleted, err := l.ApplyRetention(2*testNow, 5)
	expect.ErrorIs(t, "retention of the active segment", err, ErrNoSpace)
	expect.Equal(t, "segments deleted by the second run", deleted, 0)
	expect.Equal(t, "log start offset", l.LogStartOffset(), 4)
}

func TestTruncateTo_LeavesTheOtherNamesOfAFileUnchanged(t *testing.T) {
	root := t.TempDir()
	l := testkit.Must(OpenLog(vfs.OS(), root+"/t-0", testTP, testID, DefaultLogConfig(), OpenOptions{NowMillis: testNow}))
	defer l.Discard()
	for range 3 {
		mustAppend(t, l, produce{size: 2 * copyBuffer / 3})
	}
	own, other := l.Dir()+"/"+SegmentFileName(0, FileLog), root+"/kafka.log"
	if err := vfs.Link(l.fs, own, other); err != nil {
		t.Skipf("there are no hard links here: %v", err)
	}
	before := testkit.Must(os.ReadFile(other))

	testkit.Check(t, l.TruncateTo(2))
	expect.Equal(t, "the log's file after the truncation", testkit.Must(os.ReadFile(own)), before[:2*len(before)/3])
	mustAppend(t, l, produce{})
	expect.Equal(t, "the file under its other name", testkit.Must(os.ReadFile(other)), before)
	expect.Equal(t, "batches after another append", len(readAll(t, l, 1<<30)), 3)
}

// A successful SyncLogs replaces the syncs of Close. After a failed one, Close syncs the same files as without it.
func TestSyncLogs_LeavesToCloseWhatItHasNotSynced(t *testing.T) {
	closeAfter := func(before func(*Log)) (synced map[string]bool, fsys *vfs.Mem) {
		l := logOfPairs(t, 3, func(*LogConfig) {})
		testkit.Check(t, l.fs.SyncDir("/")) // which has the data directory
		appendInEpoch(t, l, 1, txn(7, 0, 0))
		testkit.Must(appendAsLeader(l, testNow, 1, OriginCoordinator,
			batch.EndTxnMarker(testNow, 7, 0, batch.ControlAbort, 0)))
		before(l)
		synced, fsys = map[string]bool{}, l.fs.(*vfs.Mem)
		fsys.SetFault(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
				synced[op.Name] = true
			}
			return nil
		})
		testkit.Check(t, l.Close(testNow))
		return synced, fsys
	}
	together := func(succeeds bool) func(*Log) {
		return func(l *Log) {
			closed := logOfPairs(t, 1, func(*LogConfig) {})
			closed.Discard()
			SyncLogs([]*Log{closed, l, logOfPairs(t, 0, func(*LogConfig) {})}, func([]string) bool { return succeeds })
			expect.Equal(t, "all batches are durable after SyncLogs", l.DurableEndOffset() == l.LogEndOffset(), succeeds)
			expect.Equal(t, "a closed log's durable end", closed.DurableEndOffset(), 0)
		}
	}

	usual, _ := closeAfter(func(*Log) {})
	afterSuccess, _ := closeAfter(together(true))
	expect.Equal(t, "files that Close syncs after a successful SyncLogs", afterSuccess,
		map[string]bool{"/data/t-0/" + manifest.File + suffixTemp: true, "/data/t-0": true}) // the manifest is new
	afterFailure, fsys := closeAfter(together(false))
	expect.Equal(t, "files that Close syncs after a failed SyncLogs", afterFailure, usual)

	l := openTest(t, fsys.Crash(vfs.CrashOptions{}), testConfig(), OpenOptions{CleanShutdown: true, RecoveryPoint: 5})
	expect.Equal(t, "log end offset after a power failure", l.LogEndOffset(), 5)
	expect.Equal(t, "latest leader epoch after a power failure", l.LatestEpoch(), 1)
	expect.Equal(t, "aborted transactions after a power failure", len(mustListAborted(t, l, 0, 5)), 1)
}

func TestSyncLogs_SkipsALogThatItCannotWrite(t *testing.T) {
	l := logOfPairs(t, 3, func(*LogConfig) {})
	mustAppend(t, l, idem(7, 0, 0, 1))
	l.fs.(*vfs.Mem).SetFault(vfs.FailWhere(func(op vfs.Op) bool { return strings.Contains(op.Name, suffixSnapshot) },
		syscall.ENOSPC))
	SyncLogs([]*Log{l}, func([]string) bool { return true })
	expect.Equal(t, "durable end offset", l.DurableEndOffset(), 0)
}

func TestTruncateTo_removes_aborted_transactions_without_disk_space(t *testing.T) {
	l := openClean(t, cleanConfig())
	for _, producer := range []int64{7, 8} {
		l.send(send{records: []kv{{"a", "aborted"}}, pid: producer, txn: true})
		l.end(producer, batch.ControlAbort)
	}
	testkit.Check(t, l.Sync())
	mem := l.fs.(*vfs.Mem)
	mem.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
		return op.Kind == vfs.OpWrite && strings.Contains(op.Name, suffixTxns)
	}, syscall.ENOSPC))
	testkit.Check(t, l.TruncateTo(3))

	// The transaction that the lost marker had aborted is committed now.
	mem.SetFault(nil)
	l.end(8, batch.ControlCommit)
	l.reopen(true)
	expect.Equal(t, "aborted transactions", testkit.Must(l.AbortedTxns(0, 4)),
		[]AbortedTxn{{ProducerID: 7, FirstOffset: 0, LastOffset: 1, LastStableOffset: 2}})
}
