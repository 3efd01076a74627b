package dirs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

const testNow = int64(1_700_000_000_000)

var (
	testTP = storage.TopicPartition{Topic: "t", Partition: 0}
	testID = storage.TopicID{1, 2, 3}
)

// testConfig has small segments.
func testConfig() storage.LogConfig {
	cfg := storage.DefaultLogConfig()
	cfg.SegmentBytes, cfg.IndexIntervalBytes = 4096, 200
	return cfg
}

func managerConfig(fsys vfs.FS, dirs ...string) ManagerConfig {
	if len(dirs) == 0 {
		dirs = []string{"/data"}
	}
	return ManagerConfig{FS: fsys, Dirs: dirs, ClusterID: "abc", NodeID: 3, CheckViews: true,
		NowMillis: func() int64 { return testNow }}
}

func openTestManager(t testing.TB, cfg ManagerConfig) *Manager {
	t.Helper()
	m, err := OpenManager(context.Background(), cfg)
	testkit.Check(t, err)
	return m
}

func openTwoDirs(t testing.TB, fsys vfs.FS) *Manager {
	t.Helper()
	return openTestManager(t, managerConfig(fsys, "/a", "/b"))
}

// openCrashManager opens one directory, as a standalone broker does.
func openCrashManager(fsys vfs.FS) (*Manager, error) {
	cfg := managerConfig(fsys)
	cfg.LazyDirs = true
	return OpenManager(context.Background(), cfg)
}

// openCrashLog opens testTP in such a directory.
func openCrashLog(t testing.TB, fsys vfs.FS, cfg storage.LogConfig) (*Manager, *storage.Log) {
	t.Helper()
	m, err := openCrashManager(fsys)
	testkit.Check(t, err)
	return m, openIn(t, m, cfg)
}

// openIn opens testTP.
func openIn(t testing.TB, m *Manager, cfg storage.LogConfig) *storage.Log {
	t.Helper()
	l, err := m.Open(testTP, testID, cfg)
	testkit.Check(t, err)
	return l
}

// produce describes a batch of n records, at least one, of size bytes each.
type produce struct {
	n, size     int
	ts          int64 // 0: testNow
	leaderEpoch int32
	pid         int64 // 0: no producer
	seq         int32
	txn         bool
}

func (p produce) to(l *storage.Log) (storage.AppendInfo, error) {
	b := batch.NewBuilder()
	if p.pid > 0 {
		b.SetProducer(p.pid, 0, p.seq)
	}
	if p.txn {
		b.SetTransactional()
	}
	for range max(p.n, 1) {
		b.Append(cmp.Or(p.ts, testNow), []byte("k0"), bytes.Repeat([]byte{'v'}, p.size))
	}
	return l.AppendAsLeader(storage.LeaderAppend{NowMillis: testNow, LeaderEpoch: p.leaderEpoch,
		Batch: batchtest.Parse(b.Build())})
}

func mustAppend(t testing.TB, l *storage.Log, p produce) storage.AppendInfo {
	t.Helper()
	info, err := p.to(l)
	testkit.Check(t, err)
	return info
}

// fill appends n batches of one record.
func fill(t testing.TB, l *storage.Log, n int) {
	t.Helper()
	for i := range n {
		mustAppend(t, l, produce{size: 100, ts: testNow + int64(i)*1000})
	}
}

// abortSome appends n transactions of two producers, and aborts each.
func abortSome(t testing.TB, l *storage.Log, n int32) {
	t.Helper()
	for i := range n {
		pid := int64(1 + i%2)
		mustAppend(t, l, produce{pid: pid, seq: i / 2, txn: true, size: 30})
		marker := batchtest.Parse(batch.EndTxnMarker(testNow, pid, 0, batch.ControlAbort, 0))
		if _, err := l.AppendAsLeader(storage.LeaderAppend{NowMillis: testNow, Origin: storage.OriginCoordinator,
			Batch: marker}); err != nil {
			t.Fatal(err)
		}
	}
}

// headersOf releases a read, and returns the headers of its batches. They must be intact.
func headersOf(t testing.TB, r storage.Records) (headers []batch.Header) {
	t.Helper()
	defer r.Release()
	b := testkit.Must(r.Copy())
	for len(b) > 0 {
		h, err := batch.ParseHeader(b)
		expect.RequireNoError(t, "parsing a batch of a read", err)
		if h.Size() > len(b) {
			t.Fatalf("bytes of %v: got %d, want the whole batch", h, len(b))
		}
		if !batch.ValidCRC(b[:h.Size()]) {
			t.Fatalf("checksum of %v: got a wrong one, want a valid one", h)
		}
		headers, b = append(headers, h), b[h.Size():]
	}
	return headers
}

// readAll returns the headers of all batches from the log start to the end.
func readAll(t testing.TB, l *storage.Log) (headers []batch.Header) {
	t.Helper()
	for at := l.LogStartOffset(); at < l.LogEndOffset(); {
		r, err := l.Read(at, l.LogEndOffset(), 1<<20, true)
		expect.RequireNoError(t, fmt.Sprintf("reading at offset %d", at), err)
		if r.Next <= at {
			t.Fatalf("next offset of a read at %d of %d: got %d, want a higher one", at, l.LogEndOffset(), r.Next)
		}
		at, headers = r.Next, append(headers, headersOf(t, r)...)
	}
	return headers
}

// lines returns one line for each batch.
func lines(headers []batch.Header) string {
	var b strings.Builder
	for _, h := range headers {
		fmt.Fprintln(&b, h)
	}
	return b.String()
}

// state returns the state of a log that clients can observe, as text to compare.
func state(t testing.TB, l *storage.Log) string {
	t.Helper()
	aborted, err := l.AbortedTxns(l.LogStartOffset(), l.LogEndOffset())
	testkit.Check(t, err)
	return fmt.Sprintf("start %d end %d latest epoch %d\nproducers %+v\naborted transactions %+v\n%s",
		l.LogStartOffset(), l.LogEndOffset(), l.LatestEpoch(), l.Producers(), aborted, lines(readAll(t, l)))
}

// exists reports whether there is a file or directory with this name.
func exists(t testing.TB, fsys vfs.FS, name string) bool {
	t.Helper()
	_, err := fsys.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	testkit.Check(t, err)
	return true
}

func slurp(t testing.TB, fsys vfs.FS, name string) []byte {
	t.Helper()
	b, err := vfs.ReadFile(fsys, name, 1<<20)
	testkit.Check(t, err)
	return b
}

func spit(t testing.TB, fsys vfs.FS, name string, b []byte) {
	t.Helper()
	testkit.Check(t, vfs.WriteFile(fsys, name, b, false))
}
