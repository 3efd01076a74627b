package dirs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestManager_identity_and_lock(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	cfg := managerConfig(fsys)
	cfg.ClusterID = ""
	m := openTestManager(t, cfg)
	if m.ClusterID() != "" {
		t.Fatal(m.ClusterID())
	}
	id := m.Dirs()[0].ID
	if _, err := OpenManager(context.Background(), cfg); !errors.Is(err, ErrDirLocked) ||
		!strings.Contains(err.Error(), "/data") {
		t.Fatalf("a second user of the directory: %v", err)
	}
	testkit.Check(t, m.SetClusterID("abc"))
	if err := m.SetClusterID("other"); !errors.Is(err, ErrForeignCluster) {
		t.Fatal(err)
	}
	b := string(slurp(t, fsys, "/data/meta.properties"))
	for _, line := range []string{"version=1\n", "cluster.id=abc\n", "node.id=3\n",
		"directory.id=" + storage.FormatID(id) + "\n"} {
		if !strings.Contains(b, line) {
			t.Fatalf("%q isn't in %q", line, b)
		}
	}
	testkit.Check(t, m.Close())
	m = openTestManager(t, cfg)
	if m.ClusterID() != "abc" || m.Dirs()[0].ID != id {
		t.Fatal(m.ClusterID(), m.Dirs())
	}
	testkit.Check(t, m.Close())
	for _, c := range []struct {
		change func(*ManagerConfig)
		want   error
	}{
		{func(c *ManagerConfig) { c.ClusterID = "xyz" }, ErrForeignCluster},
		{func(c *ManagerConfig) { c.NodeID = 4 }, ErrForeignNode},
	} {
		cfg := managerConfig(fsys)
		c.change(&cfg)
		if _, err := OpenManager(context.Background(), cfg); !errors.Is(err, c.want) {
			t.Fatalf("%v, want %v", err, c.want)
		}
	}
	openTestManager(t, managerConfig(fsys)) // no directory stayed locked
}

func TestManager_LOG_04_DREC_05_restart_after_clean_stop_and_crash(t *testing.T) {
	for _, clean := range []bool{true, false} {
		t.Run(fmt.Sprintf("clean=%v", clean), func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			m := openTestManager(t, managerConfig(fsys))
			var want []string
			for p := range int32(3) {
				l, err := m.Open(storage.TopicPartition{Topic: "a-b", Partition: p}, storage.TopicID{9}, testConfig())
				testkit.Check(t, err)
				for i := range 10 * (p + 1) {
					mustAppend(t, l, produce{pid: 1, seq: i, size: 50})
				}
				l.SetHighWatermark(l.LogEndOffset())
				testkit.Check(t, l.AdvanceLogStart(int64(p)*3+1))
				want = append(want, fmt.Sprint(l.LogStartOffset(), l.LogEndOffset(), l.Producers()))
			}
			if clean {
				testkit.Check(t, m.Close())
				if b := slurp(t, fsys, "/data/.kafka_cleanshutdown"); string(b) != `{"version":0,"brokerEpoch":-1}` {
					t.Fatalf("%q", b)
				}
				if b := slurp(t, fsys, "/data/recovery-point-offset-checkpoint"); string(
					b) != "0\n3\na-b 0 10\na-b 1 20\na-b 2 30\n" {
					t.Fatalf("%q", b)
				}
				if b := slurp(t, fsys, "/data/replication-offset-checkpoint"); string(b) != "0\n3\na-b 0 10\na-b 1 20\na-b 2 30\n" {
					t.Fatalf("%q", b)
				}
			} else {
				fsys = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll})
			}
			starts := testkit.Must(ReadInventory(fsys, "/data")).LogStarts
			if got := fmt.Sprint(starts); got != "map[a-b-0:1 a-b-1:4 a-b-2:7]" {
				t.Fatal(got)
			}
			m = openTestManager(t, managerConfig(fsys))
			if _, err := fsys.Stat("/data/.kafka_cleanshutdown"); err == nil {
				t.Fatal("the mark of a clean stop is still there")
			}
			stored := m.Existing()
			last := StoredLog{storage.TopicPartition{Topic: "a-b", Partition: 2}, storage.TopicID{9}, "/data"}
			if len(stored) != 3 || stored[2] != last {
				t.Fatal(stored)
			}
			for i, s := range stored {
				l, err := m.Open(s.TP, s.TopicID, testConfig())
				testkit.Check(t, err)
				if got := fmt.Sprint(l.LogStartOffset(), l.LogEndOffset(), l.Producers()); got != want[i] {
					t.Fatalf("%s, want %s", got, want[i])
				}
			}
			if clean {
				if hw, ok := m.CheckpointedHighWatermark(storage.TopicPartition{Topic: "a-b", Partition: 1}); !ok || hw != 20 {
					t.Fatal(hw, ok)
				}
			}
			testkit.Check(t, m.Close())
			if b := slurp(t, fsys, "/data/log-start-offset-checkpoint"); string(b) != "0\n3\na-b 0 1\na-b 1 4\na-b 2 7\n" {
				t.Fatalf("%q", b)
			}
		})
	}
}

// A topic is deleted while its broker is down, and created again later. The old log is renamed to -stray, and its
// offsets don't apply to the new one.
func TestManager_a_partition_recreated_after_a_stray_rename_starts_empty(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	for life, id := range []storage.TopicID{{1}, {2}, {2}} {
		m := openTestManager(t, managerConfig(fsys))
		if life == 1 {
			testkit.Check(t, m.RenameToStray(testTP, "/data"))
		}
		l, err := m.Open(testTP, id, testConfig())
		testkit.Check(t, err)
		if life == 2 && (l.LogStartOffset() != 0 || l.LogEndOffset() != 20) {
			t.Fatalf("the new log is [%d, %d), not [0, 20)", l.LogStartOffset(), l.LogEndOffset())
		}
		for range 20 {
			mustAppend(t, l, produce{})
		}
		if life == 0 {
			testkit.Check(t, l.AdvanceLogStart(20))
		}
		testkit.Check(t, m.Close())
	}
}

func TestManager_a_deleted_and_recreated_partition_is_empty(t *testing.T) {
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprintf("crash=%v", crash), func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			m := openTestManager(t, managerConfig(fsys))
			tp := storage.TopicPartition{Topic: "t", Partition: 0}
			l, err := m.Open(tp, storage.TopicID{1}, testConfig())
			testkit.Check(t, err)
			for range 20 {
				mustAppend(t, l, produce{})
			}
			testkit.Check(t, l.Sync())
			testkit.Check(t, l.AdvanceLogStart(15))
			testkit.Check(t, m.Checkpoint())
			testkit.Check(t, m.Delete(tp))
			if err := m.Delete(tp); err != nil {
				t.Fatalf("what isn't there: %v", err)
			}
			if _, err := (produce{}).to(l); !errors.Is(err, storage.ErrClosed) {
				t.Fatal(err)
			}
			if _, err := l.Read(15, 20, 100, true); !errors.Is(err, storage.ErrClosed) {
				t.Fatal(err)
			}
			if len(m.Existing()) != 0 || len(m.Logs()) != 0 {
				t.Fatal("still there")
			}
			l, err = m.Open(tp, storage.TopicID{2}, testConfig())
			testkit.Check(t, err)
			if info := mustAppend(t, l, produce{}); info.FirstOffset != 0 || info.LogStartOffset != 0 {
				t.Fatal(info)
			}
			if crash {
				fsys = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll})
				m = openTestManager(t, managerConfig(fsys))
				if l, err = m.Open(tp, storage.TopicID{2}, testConfig()); err != nil {
					t.Fatal(err)
				}
				if l.LogStartOffset() != 0 || l.LogEndOffset() != 1 {
					t.Fatal(l.LogStartOffset(), l.LogEndOffset())
				}
			} else {
				waiting := func() (n int) {
					entries, err := fsys.ReadDir("/data")
					testkit.Check(t, err)
					for _, e := range entries {
						if strings.HasPrefix(e.Name(), "t-0.") && strings.HasSuffix(e.Name(), "-delete") {
							n++
						}
					}
					return n
				}
				delay := testConfig().FileDeleteDelayMillis
				if err := m.RemoveDeleted(testNow + delay - 1); err != nil || waiting() != 1 {
					t.Fatal(err, waiting())
				}
				if err := m.RemoveDeleted(testNow + delay); err != nil || waiting() != 0 {
					t.Fatal(err, waiting())
				}
			}
		})
	}
}

func TestManager_corrupt_checkpoints_are_recreated(t *testing.T) {
	for _, file := range []string{RecoveryPointCheckpoint, LogStartCheckpoint, HighWatermarkCheckpoint} {
		for _, content := range []string{"", "0\n", "0\n2\nt 0 5\n", "1\n1\nt 0 5\n", "0\n1\nt 0 x\n", "0\n1\nt 0\n",
			"\x00\x00\x00"} {
			t.Run(fmt.Sprintf("%s/%q", file, content), func(t *testing.T) {
				fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
				m := openTestManager(t, managerConfig(fsys))
				l := openIn(t, m, testConfig())
				for range 20 {
					mustAppend(t, l, produce{size: 200})
				}
				testkit.Check(t, m.Checkpoint())
				fsys = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll})
				spit(t, fsys, "/data/"+file, []byte(content))
				m = openTestManager(t, managerConfig(fsys))
				if l = openIn(t, m, testConfig()); l.LogEndOffset() != 20 {
					t.Fatal(l.LogEndOffset())
				}
				l.SetHighWatermark(20)
				testkit.Check(t, l.AdvanceLogStart(3))
				testkit.Check(t, m.Close())
				if _, err := readOffsets(fsys, "/data/"+file); err != nil {
					t.Fatal(err)
				}
			})
		}
	}
}

func TestManager_Abandon_writes_nothing(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTestManager(t, managerConfig(fsys))
	l := openIn(t, m, testConfig())
	for range 20 {
		mustAppend(t, l, produce{})
	}
	fsys.SetFault(func(op vfs.Op) error {
		if op.Kind != vfs.OpRead {
			t.Errorf("%s of %s", op.Kind, op.Name)
		}
		return nil
	})
	m.Abandon()
	m.Abandon()
	fsys.SetFault(nil)
	m = openTestManager(t, managerConfig(fsys))
	if m.CleanStart() {
		t.Error("the directories count as cleanly closed")
	}
	if l, err := m.Open(testTP, testID, testConfig()); err != nil || l.LogEndOffset() != 20 {
		t.Errorf("%d records are left of 20: %v", l.LogEndOffset(), err)
	}
	if err := m.Close(); err != nil {
		t.Error(err)
	}
}

func TestManager_a_stopped_log_leaves_no_clean_mark(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTestManager(t, managerConfig(fsys, "/one", "/two"))
	for p := range int32(4) {
		if _, err := m.Open(storage.TopicPartition{Topic: "t", Partition: p}, testID, testConfig()); err != nil {
			t.Fatal(err)
		}
	}
	if e, err := fsys.ReadDir("/one"); err != nil || len(e) < 4 {
		t.Fatalf("not spread over the directories: %v, %v", e, err)
	}
	boom := errors.New("boom")
	l := m.Logs()[0]
	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite }, boom))
	if _, err := (produce{}).to(l); !errors.Is(err, boom) {
		t.Fatal(err)
	}
	fsys.SetFault(nil)
	if _, err := (produce{}).to(m.Logs()[1]); err != nil {
		t.Fatalf("another log stopped too: %v", err)
	}
	if err := m.Close(); !errors.Is(err, boom) {
		t.Fatal(err)
	}
	if _, err := fsys.Stat(path.Dir(l.Dir()) + "/.kafka_cleanshutdown"); err == nil {
		t.Fatal("marked as clean")
	}
}

// A log that stopped after an error isn't cleanly closed, however often Close is called, so its directory gets no
// clean-shutdown file.
func TestManager_Close_a_log_that_had_stopped_is_never_clean(t *testing.T) {
	mem := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	_, l := openCrashLog(t, mem, testConfig())
	mustAppend(t, l, produce{n: 1, size: 150, ts: testNow})
	mem = mem.Clone()
	m, l := openCrashLog(t, mem, testConfig())
	mem.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
		return op.Kind == vfs.OpWrite &&
			strings.HasSuffix(op.Name, ".log")
	}, syscall.EIO))
	if err := l.Sync(); err == nil || l.Err() == nil {
		t.Fatal(err, l.Err())
	}
	mem.SetFault(nil)
	_ = l.Close(testNow)
	_ = m.Close()
	if _, err := mem.Stat("/data/" + cleanShutdownFile); err == nil {
		t.Fatal("the directory counts as stopped cleanly")
	}
}

func TestManager_Close_marks_the_directories_whose_logs_were_closed(t *testing.T) {
	mem := vfs.NewMem(vfs.MemOptions{})
	m := openTestManager(t, managerConfig(mem, "/a", "/b"))
	for partition := range int32(2) {
		l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: partition}, testID, testConfig())
		testkit.Check(t, err)
		fill(t, l, 1)
	}
	mem.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
		return op.Kind == vfs.OpWrite && strings.HasPrefix(op.Name, "/a/t-")
	}, syscall.ENOSPC))
	if err := m.Close(); !errors.Is(err, storage.ErrNoSpace) {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{"/a": false, "/b": true} {
		if _, err := mem.Stat(dir + "/" + cleanShutdownFile); (err == nil) != want {
			t.Errorf("%s: the marker exists: %v", dir, err == nil)
		}
	}
}

func TestManager_fresh_directory_costs_few_operations(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTestManager(t, managerConfig(fsys))
	if n := fsys.Ops(); n > 9 {
		t.Fatalf("%d operations to open", n)
	}
	before := fsys.Ops()
	l := openIn(t, m, testConfig())
	testkit.Check(t, l.AssignEpoch(0))
	if n := fsys.Ops() - before; n > 8 {
		t.Fatalf("%d operations for a new partition", n)
	}
	syncs := 0
	fsys.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
			syncs++
		}
		return nil
	})
	if _, err := m.Open(storage.TopicPartition{Topic: "t", Partition: 1}, testID, testConfig()); err != nil || syncs != 0 {
		t.Fatalf("%d syncs for a new partition, %v", syncs, err)
	}
}

// Partitions without writes cause no disk operations after a clean shutdown, and few after a crash, although each
// startup begins a new leader epoch.
func TestManager_idle_partitions_cost_little(t *testing.T) {
	const partitions, written = 50, 10
	fsys := vfs.NewMem(vfs.MemOptions{})
	var m *Manager
	open := func(epoch int32) {
		for i := range int32(partitions) {
			l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: i}, testID, testConfig())
			testkit.Check(t, err)
			testkit.Check(t, l.AssignEpoch(epoch))
			if i < written && l.LogEndOffset() == 0 {
				mustAppend(t, l, produce{})
			}
		}
	}
	m = openTestManager(t, managerConfig(fsys))
	open(0)
	testkit.Check(t, m.Close())
	for round := range 2 {
		crashed := round == 1
		epoch := int32(0)
		if crashed {
			epoch = 1 // after an unclean shutdown a new epoch begins
		}
		m = openTestManager(t, managerConfig(fsys))
		before := fsys.Ops()
		open(epoch)
		if n := fsys.Ops() - before; !crashed && n != 0 || n > 6*written {
			t.Errorf("crashed %v: %d operations to open", crashed, n)
		}
		before = fsys.Ops()
		testkit.Check(t, m.Checkpoint())
		testkit.Check(t, m.Close())
		if n := fsys.Ops() - before; !crashed && n > 8 || n > 8+2*written+3*partitions {
			t.Errorf("crashed %v: %d operations to stop", crashed, n)
		}
		if !crashed { // make the second round start as after a crash
			testkit.Check(t, fsys.Remove("/data/"+cleanShutdownFile))
		}
	}
}

// BenchmarkManager measures a thousand partitions, empty ones and ones with a batch each: creating them with their
// leader epoch, stopping, and starting after a clean shutdown and after a crash.
func BenchmarkManager(b *testing.B) {
	const partitions = 1000
	for _, written := range []bool{false, true} {
		name := "empty"
		if written {
			name = "written"
		}
		open := func(dir string) *Manager {
			m, err := OpenManager(context.Background(), ManagerConfig{FS: vfs.OS(), Dirs: []string{dir}, ClusterID: "c",
				NodeID: 1})
			if err != nil {
				b.Fatal(err)
			}
			return m
		}
		openAll := func(m *Manager) []*storage.Log {
			logs := make([]*storage.Log, partitions)
			for i := range logs {
				l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: int32(i)}, testID, storage.DefaultLogConfig())
				if err == nil {
					err = l.AssignEpoch(0)
				}
				if err != nil {
					b.Fatal(err)
				}
				logs[i] = l
			}
			return logs
		}
		b.Run(name, func(b *testing.B) {
			var create, stop, clean, stopAgain, crashed time.Duration
			lap := func(sum *time.Duration, fn func()) {
				start := time.Now()
				fn()
				*sum += time.Since(start)
			}
			for b.Loop() {
				dir := b.TempDir()
				m := open(dir)
				lap(&create, func() {
					for _, l := range openAll(m) {
						if written {
							mustAppend(b, l, produce{size: 100})
						}
					}
				})
				closeManager := func() {
					if err := m.Close(); err != nil {
						b.Fatal(err)
					}
				}
				lap(&stop, closeManager)
				lap(&clean, func() { m = open(dir); openAll(m) })
				lap(&stopAgain, closeManager)
				if err := os.Remove(dir + "/" + cleanShutdownFile); err != nil {
					b.Fatal(err)
				}
				lap(&crashed, func() { m = open(dir); openAll(m) })
				closeManager()
			}
			for _, r := range []struct {
				of  time.Duration
				tag string
			}{{create, "create"}, {stop, "stop"}, {clean, "start"}, {stopAgain, "stop-unwritten"}, {crashed, "start-crashed"}} {
				b.ReportMetric(float64(r.of.Microseconds())/float64(b.N)/partitions, r.tag+"-µs/log")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// Opening a log may be canceled at any moment of its recovery. The next attempt finds the same log.
func TestManager_canceled_open(t *testing.T) {
	fsys, cfg, tp := vfs.NewMem(vfs.MemOptions{TrackSync: true}), testConfig(), storage.TopicPartition{Topic: "a"}
	cfg.SegmentBytes = 500
	m := openTestManager(t, managerConfig(fsys))
	l, err := m.Open(tp, storage.TopicID{9}, cfg)
	testkit.Check(t, err)
	abortSome(t, l, 10)
	want := state(t, l)
	for moment := 0; ; moment++ {
		m := openTestManager(t, managerConfig(fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll})))
		requested := 0
		l, err := m.OpenAs(tp, storage.TopicID{9}, cfg,
			Opening{Canceled: func() bool { requested++; return requested > moment }})
		if err == nil {
			if moment < 20 || state(t, l) != want {
				t.Fatalf("after %d moments: %s, want %s", moment, state(t, l), want)
			}
			return
		}
		if !errors.Is(err, storage.ErrClosed) || requested != moment+1 {
			t.Fatalf("given up at moment %d: %v, asked %d times", moment, err, requested)
		}
		if l, err = m.OpenKnown(tp, storage.TopicID{9}, cfg); err != nil {
			t.Fatal(err)
		}
		if got := state(t, l); got != want {
			t.Fatalf("after it was given up at moment %d: %s, want %s", moment, got, want)
		}
		testkit.Check(t, m.Close())
	}
}
