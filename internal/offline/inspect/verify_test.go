package inspect

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestVerify_finds_nothing_after_a_clean_shutdown(t *testing.T) {
	r, found := verify(t, dataDir(t), "/data")
	if len(found) > 0 || r.Wrong() {
		t.Errorf("want no findings and nothing wrong, got:\n%s", lines(found))
	}
	if r.Partitions != 1 || r.Segments < 3 || r.Batches != 23 || r.Records != 75 || !r.Clean || r.Running {
		t.Errorf("the result: got %+v, want a clean shutdown and 1 partition with 3 or more segments, 23 batches and 75 "+
			"records", r)
	}
	if r, found := verify(t, dataDir(t), "/data/orders-0"); len(found) > 0 || r.Batches != 23 {
		t.Errorf("the partition alone: %+v\n%s", r, lines(found))
	}
}

func TestVerify_after_a_crash_there_are_notes_at_most(t *testing.T) {
	fsys := dataDir(t)
	afterCrash(t, fsys)
	for _, name := range []string{"recovery-point-offset-checkpoint", "orders-0/leader-epoch-checkpoint",
		"orders-0/" + string(storage.FileManifest)} {
		testkit.Check(t, fsys.Remove("/data/"+name))
	}
	r, found := verify(t, fsys, "/data")
	if r.Wrong() || r.Note == 0 {
		t.Errorf("findings after a crash: want notes and nothing worse, got:\n%s", lines(found))
	}
}

func TestVerify_fails_on_a_missing_or_empty_segment(t *testing.T) {
	for i, file := range logs(t, dataDir(t))[:2] {
		for _, emptied := range []bool{false, true} {
			fsys := dataDir(t)
			testkit.Check(t, fsys.Remove(file))
			if emptied {
				spit(t, fsys, file, nil)
			}
			r, found := verify(t, fsys, "/data")
			want := []string{"offsets 0 to 25 are missing", "offsets 26 to 46 are missing or corrupt"}[i]
			if !r.Wrong() || !slices.ContainsFunc(found, func(f Finding) bool {
				return f.Code == "hole" && f.Severity == Corruption && strings.Contains(f.Message, want)
			}) {
				t.Errorf("%s, emptied %v:\n%s", file, emptied, lines(found))
			}
		}
	}
}

func TestVerify_changes_nothing(t *testing.T) {
	fsys := dataDir(t)
	afterCrash(t, fsys)
	file := logs(t, fsys)[1]
	b := slurp(t, fsys, file)
	spit(t, fsys, file, b[:len(b)-5])
	fsys.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpRead {
			return nil
		}
		t.Errorf("Verify has done %v, want only reads", op)
		return errors.New("read only")
	})
	if r, _ := verify(t, fsys, "/data"); r.Corrupt == 0 {
		t.Error("the damage wasn't found")
	}
	dump(t, fsys, "/data", DumpOptions{Records: true, Indexes: true})
}

func TestVerify_reports_each_kind_of_corruption_with_its_severity(t *testing.T) {
	const dir = "/data/orders-0/"
	last := func(t *testing.T, fsys vfs.FS, suffix string) string {
		entries, err := fsys.ReadDir("/data/orders-0")
		testkit.Check(t, err)
		name := ""
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), suffix) {
				name = e.Name()
			}
		}
		if name == "" {
			t.Fatalf("no %s", suffix)
		}
		return dir + name
	}
	change := func(name string, fn func(b []byte) []byte) func(*testing.T, vfs.FS) {
		return func(t *testing.T, fsys vfs.FS) { spit(t, fsys, name, fn(slurp(t, fsys, name))) }
	}
	changeLast := func(suffix string, fn func(b []byte) []byte) func(*testing.T, vfs.FS) {
		return func(t *testing.T, fsys vfs.FS) {
			name := last(t, fsys, suffix)
			spit(t, fsys, name, fn(slurp(t, fsys, name)))
		}
	}
	remove := func(name string) func(*testing.T, vfs.FS) {
		return func(t *testing.T, fsys vfs.FS) {
			testkit.Check(t, fsys.Remove(name))
		}
	}
	const first = dir + "00000000000000000000"
	tests := []struct {
		name     string
		break_   func(*testing.T, vfs.FS)
		severity Severity
		code     string
		message  string
	}{
		{"a bit of a record below the recovery point", change(first+".log", func(b []byte) []byte { b[100] ^= 1; return b }),
			Corruption, "wrong-checksum", "the next valid batch is at"},
		{"a torn tail", changeLast(".log", func(b []byte) []byte { return b[:len(b)-3] }), Corruption, "torn-batch", "torn"},
		{"a torn tail: what a start does", changeLast(".log", func(b []byte) []byte { return b[:len(b)-3] }), Corruption,
			"start-cuts", "bytes (torn batch: the file ends in the middle of a batch): the log would end at offset"},
		{"zeros at the end", changeLast(".log", func(b []byte) []byte { return append(b, make([]byte, 200)...) }), Corruption,
			"zeroed", "zeros"},
		{"a base offset that falls", changeLast(".log", func(b []byte) []byte { batch.SetBaseOffset(b, 1); return b }),
			Corruption, "invalid-batch", "base offset is 1, expected at least"},
		{"a leader epoch that falls", changeLast(".log", func(b []byte) []byte { batch.SetLeaderEpoch(b, 0); return b }),
			Corruption, "epoch-falls", "epoch 0 follows one with epoch 1"},
		{"a cut batch in the middle of the log", change(first+".log", func(b []byte) []byte { return b[:len(b)-20] }),
			Corruption, "torn-batch", "torn"},
		{"no .index", remove(first + ".index"), Repairable, "index", "missing"},
		{"a torn .index", change(first+".index", func(b []byte) []byte { return b[:len(b)-1] }), Repairable, "index",
			"incomplete entry"},
		{"an .index that points elsewhere", change(first+".index", func(b []byte) []byte { b[7]++; return b }), Repairable,
			"index", "where no batch has that last offset"},
		{"an .index that goes on behind the log",
			change(first+".index", func(b []byte) []byte { return append(b, 0, 0, 0x7f, 0, 0, 0, 0x7f, 0) }), Repairable,
			"index", "beyond the log end offset"},
		{"a .timeindex with another time", change(first+".timeindex", func(b []byte) []byte { b[7]++; return b }), Repairable,
			"timeindex", "that batch has the max timestamp"},
		{"a .timeindex that doesn't rise", change(first+".timeindex", func(b []byte) []byte { return append(b, b[:12]...) }),
			Repairable, "timeindex", "out of order"},
		{"a .txnindex without its entry", changeLast(".txnindex", func(b []byte) []byte { return nil }), Corruption,
			"txnindex-missing", "producer 7 aborted offsets 21 to 25"},
		{"no .txnindex", func(t *testing.T, fsys vfs.FS) { remove(last(t, fsys, ".txnindex"))(t, fsys) }, Corruption,
			"txnindex-missing", "read_committed consumers"},
		{"a .txnindex of another producer", changeLast(".txnindex", func(b []byte) []byte { b[9]++; return b }), Repairable,
			"txnindex", "has no abort marker"},
		{"a torn .txnindex", changeLast(".txnindex", func(b []byte) []byte { return b[:33] }), Repairable, "txnindex",
			"incomplete entry"},
		{"a snapshot with a wrong checksum", changeLast(".snapshot", func(b []byte) []byte { b[20] ^= 1; return b }),
			Repairable, "snapshot", "wrong checksum"},
		{"a snapshot that no start can use", changeLast(".snapshot", func(b []byte) []byte { b[20] ^= 1; return b }),
			Repairable, "start-mends", "an unusable producer snapshot"},
		{"a leader epoch checkpoint that isn't one",
			change(dir+"leader-epoch-checkpoint", func([]byte) []byte { return []byte("x") }), Repairable, "leader-epochs",
			"malformed"},
		{"a leader epoch checkpoint that says other epochs",
			change(dir+"leader-epoch-checkpoint", func([]byte) []byte { return []byte("0\n1\n0 0\n") }), Repairable,
			"leader-epochs", "file has leader epoch 0 for offset 21, but the batch has leader epoch 1"},
		{"epochs behind the log's end",
			change(dir+"leader-epoch-checkpoint", func(b []byte) []byte { return []byte("0\n3\n0 0\n1 21\n2 900\n") }),
			Repairable, "leader-epochs", "beyond the log end offset"},
		{"a damaged partition.metadata",
			change(dir+"partition.metadata", func([]byte) []byte { return []byte("version: 7") }), Repairable, "topic-id",
			"malformed"},
		{"a damaged meta.properties", change("/data/meta.properties", func([]byte) []byte { return []byte("version=9\n") }),
			Corruption, "meta", "startup rejects the directory"},
		{"a damaged recovery point checkpoint",
			change("/data/recovery-point-offset-checkpoint", func([]byte) []byte { return []byte("0\n7\n") }), Repairable,
			"checkpoint", "recovers every log from its beginning"},
		{"a log that is shorter than its recovery point",
			change("/data/recovery-point-offset-checkpoint", func([]byte) []byte { return []byte("0\n1\norders 0 900\n") }),
			Corruption, "short", "flushed up to offset 900"},
		{"a log start behind the end", func(t *testing.T, fsys vfs.FS) {
			spit(t, fsys, "/data/log-start-offset-checkpoint", []byte("0\n1\norders 0 900\n"))
		}, Repairable, "log-start", "resets the log to the log start offset"},
		{"a high watermark behind the end",
			change("/data/replication-offset-checkpoint", func([]byte) []byte { return []byte("0\n1\norders 0 900\n") }), Note,
			"high-watermark", "was 900"},
		{"a partition without its folder",
			change("/data/recovery-point-offset-checkpoint",
				func(b []byte) []byte { return []byte("0\n2\norders 0 10\nlost 3 44\n") }), Note, "folder-missing",
			"up to offset 44"},
		{"leftovers", func(t *testing.T, fsys vfs.FS) {
			spit(t, fsys, first+".log.cleaned", []byte("x"))
		}, Note, "leftover", "unfinished compaction"},
		{"a deleted partition", func(t *testing.T, fsys vfs.FS) {
			testkit.Check(t, fsys.MkdirAll("/data/old-0.0123456789abcdef0123456789abcdef-delete"))
		}, Note, "deleted-folder", "awaits removal"},
		{"a stray folder", func(t *testing.T, fsys vfs.FS) {
			testkit.Check(t, fsys.MkdirAll("/data/old-0.0123456789abcdef0123456789abcdef-stray"))
		}, Note, "stray-folder", "stray partition directory"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			fsys := dataDir(t)
			tt.break_(t, fsys)
			r, found := verify(t, fsys, "/data")
			if !slices.ContainsFunc(found, func(f Finding) bool {
				return f.Severity == tt.severity && f.Code == tt.code && strings.Contains(f.Message, tt.message)
			}) {
				t.Errorf("no %s %s with %q in\n%s", tt.severity, tt.code, tt.message, lines(found))
			}
			if r.Wrong() != (tt.severity != Note) {
				t.Errorf("the result: got %+v, want Wrong()=%t; the findings:\n%s", r, tt.severity != Note, lines(found))
			}
			if tt.severity == Repairable && r.Corrupt > 0 {
				t.Errorf("damage is told, too\n%s", lines(found))
			}
		})
	}
}

// opened opens orders-0 as startup would. lost is true if records were lost: the log failed to open, is shorter,
// or is damaged.
func opened(t testing.TB, fsys vfs.FS, recoveryPoint int64, clean bool) (lost bool, end int64) {
	t.Helper()
	o := storage.OpenOptions{NowMillis: now, CleanShutdown: clean, RecoveryPoint: recoveryPoint,
		OnTruncation: func(storage.Truncation) { lost = true }}
	found, err := storage.TryOpen(fsys, "/data/orders-0", orders, ordersID, smallConfig(), o)
	return lost || err != nil || len(found.Damaged) > 0, found.LogEndOffset
}

func TestVerify_reports_corruption_exactly_where_recovery_would_truncate_or_fail(t *testing.T) {
	testkit.Slow(t)
	built := dataDir(t)
	afterCrash(t, built)
	testkit.Check(t, built.Remove("/data/recovery-point-offset-checkpoint"))
	structural := []string{"wrong-checksum", "torn-batch", "zeroed", "invalid-batch", "start-cuts", "start-drops",
		"start-fails", "overlap", "unreadable", "hole"}
	for _, file := range logs(t, built) {
		content := slurp(t, built, file)
		for at := 0; at < len(content); at += 23 {
			for _, cut := range []bool{false, true} {
				fsys := built.Clone()
				b := slices.Clone(content)
				if b[at] ^= 0x55; cut {
					b = b[:at]
				}
				spit(t, fsys, file, b)
				_, found := verify(t, fsys, "/data")
				damage := slices.ContainsFunc(found,
					func(f Finding) bool { return f.Severity == Corruption && slices.Contains(structural, f.Code) })
				lost, _ := opened(t, fsys, -1, false)
				if lost != damage {
					t.Fatalf("%s, byte %d, cut %v: a start loses something: %v, verify says damage: %v\n%s", file, at, cut, lost,
						damage, lines(found))
				}
			}
		}
	}
}

func TestVerify_with_a_running_broker_tolerates_an_incomplete_tail(t *testing.T) {
	fsys := dataDir(t)
	afterCrash(t, fsys)
	lock, err := fsys.Lock("/data/.lock")
	testkit.Check(t, err)
	defer lock.Close()
	files := logs(t, fsys)
	b := slurp(t, fsys, files[len(files)-1])
	spit(t, fsys, files[len(files)-1], b[:len(b)-10])
	r, found := verify(t, fsys, "/data")
	if r.Wrong() || !r.Running || !strings.Contains(lines(found), "the broker is writing") {
		t.Errorf("the result: got %+v, want nothing wrong, and a running broker that is writing; the findings:\n%s", r,
			lines(found))
	}
	b = slurp(t, fsys, files[0])
	b[80] ^= 1
	spit(t, fsys, files[0], b)
	if r, found := verify(t, fsys, "/data"); r.Corrupt != 1 {
		t.Errorf("what is damaged for good isn't told: %s", lines(found))
	}
}

func TestVerify_with_a_running_broker_expects_no_epochs_for_segments_that_await_deletion(t *testing.T) {
	fsys := dataDir(t)
	spit(t, fsys, "/data/orders-0/leader-epoch-checkpoint", []byte("0\n1\n1 21\n"))
	if r, _ := verify(t, fsys, "/data"); !r.Wrong() {
		t.Error("after a clean shutdown: got no finding, want one for the missing epoch")
	}

	lock := testkit.Must(fsys.Lock("/data/.lock"))
	defer lock.Close()
	if r, found := verify(t, fsys, "/data"); r.Wrong() {
		t.Errorf("with a running broker: want nothing wrong, got:\n%s", lines(found))
	}
}

func TestVerify_with_a_running_broker_on_real_files(t *testing.T) {
	dir := t.TempDir()
	m, err := dirs.OpenManager(context.Background(),
		dirs.ManagerConfig{FS: vfs.OS(), Dirs: []string{dir}, NodeID: 1})
	testkit.Check(t, err)
	defer m.Close()
	l, err := m.Open(orders, ordersID, smallConfig())
	testkit.Check(t, err)
	for range 50 {
		if _, err := l.AppendAsLeader(storage.LeaderAppend{NowMillis: now, LeaderEpoch: 0, Origin: storage.OriginClient,
			Batch: batchtest.Parse(batch.NewBuilder().Append(now, nil, make([]byte, 100)).Build())}); err != nil {
			t.Fatal(err)
		}
	}
	r, found := verify(t, vfs.OS(), dir)
	if r.Wrong() || !r.Running || r.Batches != 50 {
		t.Errorf("the result: got %+v, want nothing wrong, a running broker and 50 batches; the findings:\n%s", r,
			lines(found))
	}
	if _, err := os.Stat(dir + "/.lock"); err != nil {
		t.Error(err)
	}
}

func TestVerify_returns_the_callbacks_error(t *testing.T) {
	fsys := dataDir(t)
	b := slurp(t, fsys, logs(t, fsys)[0])
	b[80] ^= 1
	spit(t, fsys, logs(t, fsys)[0], b)
	enough := errors.New("enough")
	_, err := Verify(t.Context(), fsys, "/data",
		VerifyOptions{Found: func(Finding) error { return enough }})
	expect.ErrorIs(t, "Verify with a callback that fails", err, enough)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = Verify(ended, fsys, "/data", VerifyOptions{})
	expect.ErrorIs(t, "Verify with a canceled context", err, context.Canceled)
}

func TestVerify_accepts_zero_padding(t *testing.T) {
	fsys := dataDir(t)
	files := logs(t, fsys)
	name := files[len(files)-1]
	b := slurp(t, fsys, name)
	spit(t, fsys, name, append(b, make([]byte, 64<<10-len(b))...))
	if err := fsys.Remove("/data/.kafka_cleanshutdown"); err != nil { // a clean shutdown truncates them
		t.Fatal(err)
	}
	if r, found := verify(t, fsys, "/data"); r.Wrong() {
		t.Errorf("the result: got %+v, want nothing wrong; the findings:\n%s", r, lines(found))
	}
}

func TestVerify_does_not_join_the_transactions_on_both_sides_of_a_gap(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := testkit.Must(dirs.OpenManager(t.Context(), dirs.ManagerConfig{FS: fsys, Dirs: []string{"/data"}, NodeID: 1,
		ClusterID: "Iw2J32raRq2ikuLUUQ_oag", NowMillis: func() int64 { return now }}))
	l := testkit.Must(m.Open(orders, ordersID, smallConfig()))
	appendAndRoll := func(origin storage.Origin, b []byte) {
		testkit.Must(l.AppendAsLeader(storage.LeaderAppend{NowMillis: now, Origin: origin, Batch: batchtest.Parse(b)}))
		testkit.Must(l.RollActive(now, 0))
	}
	for sequence, end := range []batch.ControlType{batch.ControlCommit, batch.ControlAbort} {
		records := batch.NewBuilder().SetProducer(7, 0, int32(sequence)).SetTransactional().Append(now, nil, nil)
		appendAndRoll(storage.OriginClient, records.Build())
		appendAndRoll(storage.OriginCoordinator, batch.EndTxnMarker(now, 7, 0, end, 0))
	}
	l.SetHighWatermark(l.LogEndOffset())
	testkit.Check(t, m.Close())
	testkit.Check(t, fsys.Remove(logs(t, fsys)[1])) // the commit marker

	_, found := verify(t, fsys, "/data")
	if slices.ContainsFunc(found, func(f Finding) bool { return strings.HasPrefix(f.Code, "txnindex") }) {
		t.Errorf("the correct transaction index is reported:\n%s", lines(found))
	}
}
