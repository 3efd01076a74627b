package adopt

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

func logOf(base int64, values ...string) []byte {
	var b []byte
	for i, v := range values {
		b = append(b, batch.NewBuilder().SetBaseOffset(base+int64(i)).SetLeaderEpoch(3).Append(testNow, []byte("key"),
			[]byte(v)).Build()...)
	}
	return b
}

func TestPartitionFiles_a_compaction_that_a_crash_interrupted_is_completed_or_dropped(t *testing.T) {
	const dir = "/kafka/orders-0/"
	name := func(base int64, suffix string) string { return fmt.Sprintf("%020d%s", base, suffix) }
	for _, c := range []struct {
		what  string
		files map[string][]byte
		want  string
	}{
		{"the result is whole, the old segments are there", map[string][]byte{
			name(0, ".log"): logOf(0, "a", "b"), name(0, ".index"): nil, name(2, ".log"): logOf(2, "c"),
			name(3, ".log"): logOf(3, "d"), name(0, ".log.swap"): logOf(2, "c"),
		}, "0:00000000000000000000.log.swap 3:00000000000000000003.log"},
		{"the result is whole, the old segments are gone", map[string][]byte{
			name(0, ".log.deleted"): logOf(0, "a"), name(3, ".log"): logOf(3, "d"), name(0, ".log.swap"): logOf(2, "c"),
			name(0, ".index.swap"): nil,
		}, "0:00000000000000000000.log.swap 3:00000000000000000003.log"},
		{"the result isn't whole", map[string][]byte{
			name(0, ".log"): logOf(0, "a", "b"), name(2, ".log"): logOf(2, "c"), name(0, ".log.cleaned"): logOf(0, "b"),
		}, "0:00000000000000000000.log 2:00000000000000000002.log"},
		{"one of several results isn't whole", map[string][]byte{
			name(0, ".log"): logOf(0, "a", "b"), name(1, ".log.swap"): logOf(1, "b"), name(0, ".log.cleaned"): logOf(0, "a"),
		}, "0:00000000000000000000.log"},
	} {
		fsys := vfs.NewMem(vfs.MemOptions{})
		for n, b := range c.files {
			put(t, fsys, dir+n, b)
		}
		f, err := readPartitionFiles(fsys, strings.TrimSuffix(dir, "/"))
		if err != nil {
			t.Errorf("reading the partition's files, %s: %v", c.what, err)
			continue
		}
		var got []string
		for _, s := range f.files {
			if strings.HasSuffix(s.targetName, suffixLog) {
				got = append(got, fmt.Sprintf("%d:%s", s.base, s.name))
			}
		}
		if is := strings.Join(got, " "); is != c.want {
			t.Errorf("%s: %s, want %s", c.what, is, c.want)
		}
	}
}

// Kafka also compacts segments that it hasn't synced. If it is killed then, the gaps remain.
func TestRun_segments_after_the_recovery_point_may_have_gaps(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	k := newKafkaDir(t, fsys, "/kafka", 1)
	tp := storage.TopicPartition{Topic: "orders"}
	put(t, fsys, "/kafka/orders-0/partition.metadata",
		fmt.Appendf(nil, "version: 0\ntopic_id: %s\n", storage.FormatID(topicID("orders"))))
	put(t, fsys, "/kafka/orders-0/00000000000000000000.log", logOf(4, "e"))
	put(t, fsys, "/kafka/orders-0/00000000000000000009.log", logOf(9, "j", "k"))
	k.recovery[tp] = 0
	k.stop(false)
	if _, out, err := adoptAll(t, fsys, nil); err != nil {
		t.Fatalf("adopting segments with gaps: %v\n%s", err, out)
	}
	if got := valuesOf(t, fsys, "/ours", tp); !maps.Equal(got, map[int64]string{4: "e", 9: "j", 10: "k"}) {
		t.Errorf("our partition has %v", got)
	}
}

// TestRun_a_torn_end_is_truncated_only_in_the_copy also checks that only data after the recovery point is truncated.
func TestRun_a_torn_end_is_truncated_only_in_the_copy(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	k := newKafkaDir(t, fsys, "/kafka", 1)
	k.partition("orders", 0, 20)
	tp := storage.TopicPartition{Topic: "orders"}
	k.recovery[tp] = 18
	k.stop(false)
	entries, err := fsys.ReadDir("/kafka/orders-0")
	testkit.Check(t, err)
	var logs []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), suffixLog) {
			logs = append(logs, "/kafka/orders-0/"+e.Name())
		}
	}
	last := logs[len(logs)-1]
	b, err := vfs.ReadFile(fsys, last, 1<<20)
	testkit.Check(t, err)
	put(t, fsys, last, b[:len(b)-3])
	before := tree(t, fsys, "/kafka")
	if _, out, err := adoptAll(t, fsys, nil); err != nil {
		t.Fatalf("adopting a log with a torn end: %v\n%s", err, out)
	}
	wantPartition(t, fsys, "/ours", "orders", 0, 19)
	if !maps.Equal(tree(t, fsys, "/kafka"), before) {
		t.Error("the source was changed")
	}

	// Corruption below the recovery point is reported, not truncated.
	b, err = vfs.ReadFile(fsys, logs[0], 1<<20)
	testkit.Check(t, err)
	k.recovery[tp] = 2
	k.stop(false)
	put(t, fsys, logs[0], b[:len(b)/8])
	_, _, err = adoptAll(t, fsys, func(o *Options) { o.DataDirs, o.MetadataDir = []string{"/other"}, "/other" })
	if !errors.Is(err, storage.ErrCorruptMessage) {
		t.Errorf("a log that lost what was durable was taken: %v", err)
	}
	_, _, err = adoptAll(t, fsys, func(o *Options) {
		o.DataDirs, o.MetadataDir, o.AcceptLoss = []string{"/other"},
			"/other", true
	})
	if err != nil {
		t.Error(err)
	}
	wantPartition(t, fsys, "/other", "orders", 0, 0)
}

// TestRun_linked_source_segments_are_never_modified checks that closed segments are linked and the last one
// is copied. Neither appends nor a truncation within a linked segment may change Kafka's files.
func TestRun_linked_source_segments_are_never_modified(t *testing.T) {
	fsys, root := vfs.OS(), filepath.ToSlash(t.TempDir())
	k := newKafkaDir(t, fsys, root+"/kafka", 1)
	k.partition("orders", 0, 25)
	for name, offsets := range map[string]int64{"recovery-point-offset-checkpoint": 25} {
		put(t, fsys, root+"/kafka/"+name, fmt.Appendf(nil, "0\n1\norders 0 %d\n", offsets))
	}
	put(t, fsys, root+"/kafka/.kafka_cleanshutdown", nil)
	before := tree(t, fsys, root+"/kafka")
	ours := root + "/ours"
	s, out, err := adoptAll(t, fsys, func(o *Options) {
		o.From, o.DataDirs, o.MetadataDir, o.Link = []string{root + "/kafka"}, []string{ours}, ours, true
	})
	if errors.Is(err, vfs.ErrNoLinks) {
		t.Skip("no hard links on this system")
	}
	if err != nil {
		t.Fatalf("adopting with hard links: %v\n%s", err, out)
	}
	wantPartition(t, fsys, ours, "orders", 0, 25)
	logs, err := filepath.Glob(ours + "/orders-0/*.log")
	if err != nil || len(logs) < 3 {
		t.Fatalf("adopted segments: got %v, %v, want at least 3", logs, err)
	}
	slices.Sort(logs)
	for i, l := range logs {
		theirs := root + "/kafka/orders-0/" + filepath.Base(l)
		if linked := sameFile(t, l, theirs); linked != (i < len(logs)-1) {
			t.Errorf("%s is linked: %t", filepath.Base(l), linked)
		}
	}
	if s.Linked == 0 || s.Linked >= s.Bytes {
		t.Errorf("%d of %d bytes were linked", s.Linked, s.Bytes)
	}
	others, err := filepath.Glob(ours + "/orders-0/*")
	testkit.Check(t, err)
	for _, o := range others {
		if !strings.HasSuffix(o, suffixLog) && sameFile(t, o, root+"/kafka/orders-0/"+filepath.Base(o)) {
			t.Errorf("%s is linked", filepath.Base(o))
		}
	}

	// Truncate the log in the middle of a linked segment, as recovery does after corruption. Kafka's segment must keep its
	// records.
	tp := storage.TopicPartition{Topic: "orders"}
	l, err := storage.OpenLog(fsys, ours+"/orders-0", tp, topicID("orders"), smallSegments(),
		storage.OpenOptions{NowMillis: testNow, RecoveryPoint: 0})
	testkit.Check(t, err)
	if _, err := l.AppendAsLeader(storage.LeaderAppend{NowMillis: testNow, LeaderEpoch: 9, Origin: storage.OriginClient,
		Batch: batchtest.Parse(batch.NewBuilder().Append(testNow, nil, []byte("more")).Build())}); err != nil {
		t.Fatal(err)
	}
	if err := l.TruncateTo(6); err != nil { // inside a linked segment
		t.Fatal(err)
	}
	if _, err := l.AppendAsLeader(storage.LeaderAppend{NowMillis: testNow, LeaderEpoch: 9, Origin: storage.OriginClient,
		Batch: batchtest.Parse(batch.NewBuilder().Append(testNow, nil, []byte("other")).Build())}); err != nil {
		t.Fatal(err)
	}
	testkit.Check(t, l.Close(testNow))
	got := valuesOf(t, fsys, ours, tp)
	if len(got) != 7 || got[5] != "orders-0/5" || got[6] != "other" {
		t.Errorf("our partition has %v", got)
	}
	if now := tree(t, fsys, root+"/kafka"); !maps.Equal(now, before) {
		for name := range before {
			if now[name] != before[name] {
				t.Errorf("Kafka's %s was changed", name)
			}
		}
	}
}

func sameFile(t *testing.T, a, b string) bool {
	t.Helper()
	x, err := os.Stat(a)
	testkit.Check(t, err)
	y, err := os.Stat(b)
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	testkit.Check(t, err)
	return os.SameFile(x, y)
}
