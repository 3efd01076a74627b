package adopt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

const testNow = 1_700_000_000_000

func put(t *testing.T, fsys vfs.FS, name string, b []byte) {
	t.Helper()
	testkit.Check(t, fsys.MkdirAll(path.Dir(name)))
	f, err := fsys.Open(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	testkit.Check(t, err)
	if _, err := f.WriteAt(b, 0); err != nil {
		t.Fatal(err)
	}
	testkit.Check(t, errors.Join(f.Sync(), f.Close()))
}

// theirs builds a Kafka log directory.
type theirs struct {
	t        *testing.T
	fs       vfs.FS
	dir      string
	recovery map[storage.TopicPartition]int64
	starts   map[storage.TopicPartition]int64
}

func newKafkaDir(t *testing.T, fsys vfs.FS, dir string, node int) *theirs {
	t.Helper()
	k := &theirs{t: t, fs: fsys, dir: dir, recovery: map[storage.TopicPartition]int64{},
		starts: map[storage.TopicPartition]int64{}}
	put(t, fsys, dir+"/meta.properties",
		fmt.Appendf(nil, "#\nversion=1\nnode.id=%d\ncluster.id=their-cluster\ndirectory.id=AAAAAAAAAAAAAAAAAAAAAQ\n", node))
	return k
}

func topicID(name string) (id storage.TopicID) {
	copy(id[:], name)
	id[15] = 7
	return id
}

// smallSegments makes each segment hold only a few batches.
func smallSegments() storage.LogConfig {
	cfg := storage.DefaultLogConfig()
	cfg.SegmentBytes = 600
	cfg.IndexIntervalBytes = 100
	return cfg
}

// partition creates a partition with n batches of one record each, from the idempotent producer 5. The values are the
// partition's name and the offset.
func (k *theirs) partition(topic string, number int32, n int, more ...[]byte) {
	k.t.Helper()
	tp := storage.TopicPartition{Topic: topic, Partition: number}
	l, err := storage.OpenLog(k.fs, k.dir+"/"+tp.String(), tp, topicID(topic), smallSegments(),
		storage.OpenOptions{NowMillis: testNow})
	if err != nil {
		k.t.Fatal(err)
	}
	for i := range n {
		more = slices.Insert(more, i, batch.NewBuilder().SetProducer(5, 0, int32(i)).Append(testNow, []byte("key"),
			fmt.Appendf(nil, "%v/%d", tp, i)).Build())
	}
	for _, b := range more {
		origin := storage.OriginClient
		if h, err := batch.ParseHeader(b); err == nil && h.IsControl() {
			origin = storage.OriginCoordinator
		}
		if _, err := l.AppendAsLeader(storage.LeaderAppend{NowMillis: testNow, LeaderEpoch: 3, Origin: origin,
			Batch: batchtest.Parse(b)}); err != nil {
			k.t.Fatal(err)
		}
	}
	k.recovery[tp] = l.LogEndOffset()
	if err := l.Close(testNow); err != nil {
		k.t.Fatal(err)
	}
}

// stop writes the files that a stopped Kafka leaves, with or without the marker of a clean shutdown. All of them are
// synced.
func (k *theirs) stop(clean bool) {
	k.t.Helper()
	for name, offsets := range map[string]map[storage.TopicPartition]int64{"recovery-point-offset-checkpoint": k.recovery,
		"log-start-offset-checkpoint": k.starts} {
		text := fmt.Sprintf("0\n%d\n", len(offsets))
		for tp, o := range offsets {
			text += fmt.Sprintf("%s %d %d\n", tp.Topic, tp.Partition, o)
		}
		put(k.t, k.fs, k.dir+"/"+name, []byte(text))
	}
	put(k.t, k.fs, k.dir+"/.lock", nil)
	if clean {
		put(k.t, k.fs, k.dir+"/.kafka_cleanshutdown", []byte(`{"version":0,"brokerEpoch":5}`))
	}
	syncTree(k.t, k.fs, k.dir)
	if err := k.fs.SyncDir("/"); err != nil {
		k.t.Fatal(err)
	}
}

func syncTree(t *testing.T, fsys vfs.FS, dir string) {
	t.Helper()
	entries, err := fsys.ReadDir(dir)
	testkit.Check(t, err)
	for _, e := range entries {
		if e.IsDir() {
			syncTree(t, fsys, dir+"/"+e.Name())
			continue
		}
		f, err := fsys.Open(dir+"/"+e.Name(), os.O_RDWR)
		testkit.Check(t, err)
		testkit.Check(t, errors.Join(f.Sync(), f.Close()))
	}
	testkit.Check(t, fsys.SyncDir(dir))
}

// tree returns the contents of every file below a directory.
func tree(t *testing.T, fsys vfs.FS, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	entries, err := fsys.ReadDir(dir)
	testkit.Check(t, err)
	for _, e := range entries {
		name := dir + "/" + e.Name()
		if e.IsDir() {
			maps.Copy(files, tree(t, fsys, name))
			continue
		}
		b, err := vfs.ReadFile(fsys, name, 1<<30)
		testkit.Check(t, err)
		files[name] = string(b)
	}
	return files
}

func testStatic(t testing.TB) *config.Static {
	t.Helper()
	s, err := config.NewStatic()
	testkit.Check(t, err)
	return s
}

func testOptions(t testing.TB, fsys vfs.FS, change func(*Options)) Options {
	o := Options{
		FS: fsys, From: []string{"/kafka"}, DataDirs: []string{"/ours"}, MetadataDir: "/ours", NodeID: 1,
		Static: testStatic(t),
		Out:    io.Discard, Logger: slog.New(slog.DiscardHandler), Now: func() time.Time { return time.UnixMilli(testNow) },
	}
	if change != nil {
		change(&o)
	}
	return o
}

// adoptAll calls Run and returns its output, too.
func adoptAll(t testing.TB, fsys vfs.FS, change func(*Options)) (Summary, string, error) {
	t.Helper()
	var out bytes.Buffer
	o := testOptions(t, fsys, change)
	o.Out = &out
	s, err := Run(context.Background(), o)
	return s, out.String(), err
}

// valuesOf returns the values of the records in a kbroker partition, by offset.
func valuesOf(t *testing.T, fsys vfs.FS, dir string, tp storage.TopicPartition) map[int64]string {
	t.Helper()
	values := map[int64]string{}
	eachRecordIn(t, fsys, dir+"/"+tp.String(), func(offset int64, r batch.Record) { values[offset] = string(r.Value) })
	return values
}

// eachRecordIn calls fn with the records in a partition's directory, in order.
func eachRecordIn(t *testing.T, fsys vfs.FS, dir string, fn func(offset int64, r batch.Record)) {
	t.Helper()
	testkit.Check(t, eachBatchIn(fsys, dir, func(h batch.Header, b []byte) error {
		return batch.EachRecord(b, 1<<20, func(_ int, r batch.Record) error {
			fn(h.BaseOffset+int64(r.OffsetDelta), r)
			return nil
		})
	}))
}

// wantPartition checks a partition in kbroker's directory that theirs.partition has created.
func wantPartition(t *testing.T, fsys vfs.FS, dir, topic string, number int32, n int) {
	t.Helper()
	tp := storage.TopicPartition{Topic: topic, Partition: number}
	values := valuesOf(t, fsys, dir, tp)
	for i := range n {
		if want := fmt.Sprintf("%v/%d", tp, i); values[int64(i)] != want {
			t.Errorf("%v: offset %d is %q, want %q", tp, i, values[int64(i)], want)
		}
	}
	if len(values) != n {
		t.Errorf("%v has %d records, want %d", tp, len(values), n)
	}
}

func ourImage(t *testing.T, fsys vfs.FS) *metadata.Image {
	t.Helper()
	img, err := quorum.ReadImage(fsys, "/ours", 1)
	testkit.Check(t, err)
	return img
}
