package inspect

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const now = int64(1_700_000_000_000)

var (
	orders   = storage.TopicPartition{Topic: "orders"}
	ordersID = storage.TopicID{1, 2, 3}
)

// smallConfig has small segments, and an index entry for nearly every batch.
func smallConfig() storage.LogConfig {
	cfg := storage.DefaultLogConfig()
	cfg.SegmentBytes, cfg.IndexIntervalBytes = 2048, 200
	return cfg
}

// dataDir builds /data as a broker leaves it after a clean shutdown. orders-0 has three segments, all codecs, an
// idempotent producer, an aborted and a committed transaction, and two leader epochs.
func dataDir(t testing.TB) *vfs.Mem {
	t.Helper()
	fsys := vfs.NewMem(vfs.MemOptions{})
	m, err := dirs.OpenManager(context.Background(),
		dirs.ManagerConfig{FS: fsys, Dirs: []string{"/data"}, NodeID: 1, ClusterID: "Iw2J32raRq2ikuLUUQ_oag",
			NowMillis: func() int64 { return now }})
	testkit.Check(t, err)
	l, err := m.Open(orders, ordersID, smallConfig())
	testkit.Check(t, err)
	put := func(epoch int32, origin storage.Origin, b []byte) {
		t.Helper()
		if _, err := l.AppendAsLeader(storage.LeaderAppend{NowMillis: now, LeaderEpoch: epoch, Origin: origin,
			Batch: batchtest.Parse(b)}); err != nil {
			t.Fatal(err)
		}
	}
	at := now
	records := func(b *batch.Builder, n int) []byte {
		for i := range n {
			at++
			b.Append(at, fmt.Appendf(nil, "key-%d", i), fmt.Appendf(nil, "value %d of a batch that compresses well, well, well",
				i),
				batch.RecordHeader{Key: "trace", Value: []byte{byte(i)}})
		}
		return b.Build()
	}
	for i, codec := range []batch.Codec{batch.None, batch.Gzip, batch.Snappy, batch.LZ4, batch.Zstd, batch.None,
		batch.None} {
		put(0, storage.OriginClient,
			records(batch.NewBuilder().SetCodec(codec, batch.DefaultLevel).SetProducer(4, 0, int32(i*3)), 3))
	}
	put(1, storage.OriginClient, records(batch.NewBuilder().SetProducer(7, 2, 0).SetTransactional(), 2))
	put(1, storage.OriginClient, records(batch.NewBuilder().SetProducer(8, 0, 0).SetTransactional(), 2))
	put(1, storage.OriginCoordinator, batch.EndTxnMarker(at, 7, 2, batch.ControlAbort, 5))
	put(1, storage.OriginCoordinator, batch.EndTxnMarker(at, 8, 0, batch.ControlCommit, 5))
	for range 12 {
		put(1, storage.OriginClient, records(batch.NewBuilder(), 4))
	}
	l.SetHighWatermark(l.LogEndOffset())
	testkit.Check(t, m.Close())
	return fsys
}

// afterCrash removes the marker of a clean shutdown.
func afterCrash(t testing.TB, fsys vfs.FS) {
	t.Helper()
	testkit.Check(t, fsys.Remove("/data/.kafka_cleanshutdown"))
}

func slurp(t testing.TB, fsys vfs.FS, name string) []byte {
	t.Helper()
	b, err := readSmall(fsys, name, 1<<30)
	testkit.Check(t, err)
	return b
}

func spit(t testing.TB, fsys vfs.FS, name string, b []byte) {
	t.Helper()
	f, err := fsys.Open(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err == nil {
		_, err = f.WriteAt(b, 0)
		err = errors.Join(err, f.Close())
	}
	testkit.Check(t, err)
}

// logs lists the .log files of orders-0.
func logs(t testing.TB, fsys vfs.FS) []string {
	t.Helper()
	entries, err := fsys.ReadDir("/data/orders-0")
	testkit.Check(t, err)
	var names []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".log") {
			names = append(names, path.Join("/data/orders-0", e.Name()))
		}
	}
	return names
}

// positions returns where the batches of a .log file begin.
func positions(t testing.TB, b []byte) []int {
	t.Helper()
	var at []int
	for pos := 0; pos < len(b); {
		h, err := batch.ParseHeader(b[pos:])
		testkit.Check(t, err)
		at = append(at, pos)
		pos += h.Size()
	}
	return at
}

// verify runs Verify and returns its findings.
func verify(t testing.TB, fsys vfs.FS, dir string) (Report, []Finding) {
	t.Helper()
	var found []Finding
	r, err := Verify(context.Background(), fsys, dir,
		VerifyOptions{Records: true, Now: time.UnixMilli(now), Found: func(f Finding) error {
			found = append(found, f)
			return nil
		}})
	testkit.Check(t, err)
	return r, found
}

func lines(found []Finding) string {
	var b bytes.Buffer
	write := WriteFindings(&b, false)
	for _, f := range found {
		_ = write(f)
	}
	return b.String()
}

func dump(t testing.TB, fsys vfs.FS, name string, o DumpOptions) string {
	t.Helper()
	if o.MaxValueBytes == 0 {
		o.MaxValueBytes = DefaultMaxValueBytes
	}
	if o.ToOffset == 0 {
		o.ToOffset = -1
	}
	var b bytes.Buffer
	testkit.Check(t, Dump(context.Background(), fsys, name, &b, o))
	return b.String()
}

// golden compares got with a file in testdata. With UPDATE=1 it writes the file.
func golden(t *testing.T, name, got string) {
	t.Helper()
	file := "testdata/" + name
	if os.Getenv("UPDATE") != "" {
		testkit.Check(t, os.MkdirAll("testdata", 0o755))
		testkit.Check(t, os.WriteFile(file, []byte(got), 0o644))
	}
	want, err := os.ReadFile(file)
	testkit.Check(t, err)
	if string(want) != got {
		t.Errorf("not as in %s:\n%s", file, got)
	}
}
