package storage

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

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
		want := []any{int64(0), int64(0), false, nil}
		if base := int64(2 * c.i); c.ok {
			want = []any{testNow + 1000*(base+1), bytesInFiles(l, offsetFile(base, "")), true, nil}
		}
		wantEqual(t, fmt.Sprintf("%+v", c), []any{newest, size, ok, err}, want)
	}
	drop := func(highWatermark int64, n int) int {
		segments, _, err := l.DropOldest(testNow, highWatermark, n)
		testkit.Check(t, err)
		return segments
	}
	wantEqual(t, "dropped", []int{drop(1, 9), drop(5, 0), drop(2, 9), drop(5, 9), drop(5, 9)}, []int{0, 0, 1, 1, 0})
	roll := func(minBytes int64) bool { return testkit.Must(l.RollActive(testNow, minBytes)) }
	wantEqual(t, "rolled", []bool{roll(filledBytes + 1), roll(filledBytes), roll(0)}, []bool{false, true, false})
	wantEqual(t, "bytes with deleted files", l.DiskBytes(), bytesInFiles(l, ""))
	testkit.Check(t, l.RemoveDeleted(testNow))
	wantEqual(t, "bytes", l.DiskBytes(), bytesInFiles(l, ""))
	fill(t, l, 1)
	testkit.Check(t, l.Close(testNow))
	if rolled, err := l.RollActive(testNow, 0); rolled || !errors.Is(err, ErrClosed) {
		t.Errorf("a closed log is rolled: %t, %v", rolled, err)
	}
}

func TestRetentionDueAndRemovalDue_PredictTheirOperations(t *testing.T) {
	l := logOfPairs(t, 3, func(cfg *LogConfig) { cfg.RetentionMillis, cfg.FileDeleteDelayMillis = 10_000, 500 })
	const expired = testNow + 11_001
	wantEqual(t, "outlived", []bool{l.RetentionDue(testNow, 3), l.RetentionDue(expired, 1), l.RetentionDue(expired, 3)},
		[]bool{false, false, true})
	wantEqual(t, "due before a deletion", l.RemovalDue(2*testNow), false)
	wantEqual(t, "deleted", testkit.Must(l.ApplyRetention(expired, 3)), 1)
	wantEqual(t, "due", []bool{l.RemovalDue(expired + 499), l.RemovalDue(expired + 500)}, []bool{false, true})
	l.Discard()
	wantEqual(t, "outlived after Discard", l.RetentionDue(2*testNow, 3), false)
}

func TestRetain_WithoutSpaceForANewSegmentDeletesTheClosedOnes(t *testing.T) {
	l := logOfPairs(t, 5, func(cfg *LogConfig) { cfg.RetentionMillis = 0 })
	l.fs.(*vfs.Mem).SetFault(vfs.FailWhere(func(op vfs.Op) bool {
		return op.Kind == vfs.OpCreate && strings.HasSuffix(op.Name, suffixLog)
	}, syscall.ENOSPC))
	wantEqual(t, "deleted", testkit.Must(l.ApplyRetention(2*testNow, 5)), 2)
	if n, err := l.ApplyRetention(2*testNow, 5); n != 0 || !errors.Is(err, ErrNoSpace) || l.LogStartOffset() != 4 {
		t.Errorf("the active segment: %d deleted, %v; the log starts at %d", n, err, l.LogStartOffset())
	}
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
	if !bytes.Equal(testkit.Must(os.ReadFile(own)), before[:2*len(before)/3]) {
		t.Error("the log doesn't have exactly its first two batches")
	}
	mustAppend(t, l, produce{})
	if !bytes.Equal(testkit.Must(os.ReadFile(other)), before) || len(readAll(t, l, 1<<30)) != 3 {
		t.Error("the other name has changed, or the log can't be continued")
	}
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
			wantEqual(t, "all is durable", l.DurableEndOffset() == l.LogEndOffset(), succeeds)
			wantEqual(t, "a closed log's durable end", closed.DurableEndOffset(), 0)
		}
	}
	usual, _ := closeAfter(func(*Log) {})
	afterSuccess, _ := closeAfter(together(true))
	wantEqual(t, "synced after a success", afterSuccess,
		map[string]bool{"/data/t-0/" + manifest.File + suffixTemp: true, "/data/t-0": true}) // the manifest is new
	afterFailure, fsys := closeAfter(together(false))
	wantEqual(t, "synced after a failure", afterFailure, usual)
	l := openTest(t, fsys.Crash(vfs.CrashOptions{}), testConfig(), OpenOptions{CleanShutdown: true, RecoveryPoint: 5})
	wantEqual(t, "end, epoch and aborted transactions after a power failure",
		[]int{int(l.LogEndOffset()), int(l.LatestEpoch()), len(testkit.Must(l.AbortedTxns(0, 5)))}, []int{5, 1, 1})
}

func TestSyncLogs_SkipsALogThatItCannotWrite(t *testing.T) {
	l := logOfPairs(t, 3, func(*LogConfig) {})
	mustAppend(t, l, idem(7, 0, 0, 1))
	l.fs.(*vfs.Mem).SetFault(vfs.FailWhere(func(op vfs.Op) bool { return strings.Contains(op.Name, suffixSnapshot) },
		syscall.ENOSPC))
	SyncLogs([]*Log{l}, func([]string) bool { return true })
	wantEqual(t, "the durable end", l.DurableEndOffset(), 0)
}
