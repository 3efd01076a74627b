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

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestManager_locks_its_directory_and_rejects_another_cluster_or_node(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	cfg := managerConfig(fsys)
	cfg.ClusterID = ""
	m := openTestManager(t, cfg)
	expect.RequireEqual(t, "cluster ID of a new directory", m.ClusterID(), "")
	id := m.Dirs()[0].ID
	_, err := OpenManager(context.Background(), cfg)
	expect.RequireErrorIs(t, "a second Manager of the directory", err, ErrDirLocked)
	expect.ErrorContains(t, "a second Manager of the directory", err, "/data")

	testkit.Check(t, m.SetClusterID("abc"))
	expect.RequireErrorIs(t, "setting another cluster ID", m.SetClusterID("other"), ErrForeignCluster)
	b := string(slurp(t, fsys, "/data/meta.properties"))
	for _, line := range []string{"version=1\n", "cluster.id=abc\n", "node.id=3\n",
		"directory.id=" + storage.FormatID(id) + "\n"} {
		if !strings.Contains(b, line) {
			t.Fatalf("meta.properties: got %q, want it to contain %q", b, line)
		}
	}

	testkit.Check(t, m.Close())
	m = openTestManager(t, cfg)
	expect.Equal(t, "cluster ID after a restart", m.ClusterID(), "abc")
	expect.Equal(t, "directory ID after a restart", m.Dirs()[0].ID, id)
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
		_, err := OpenManager(context.Background(), cfg)
		expect.RequireErrorIs(t, fmt.Sprintf("OpenManager as node %d of cluster %s", cfg.NodeID, cfg.ClusterID), err, c.want)
	}
	openTestManager(t, managerConfig(fsys)) // no directory stayed locked
}

func TestManager_LOG_04_DREC_05_offsets_and_producers_survive_a_clean_shutdown_and_a_crash(t *testing.T) {
	for _, clean := range []bool{true, false} {
		t.Run(fmt.Sprintf("clean=%v", clean), func(t *testing.T) {
			describe := func(l *storage.Log) string {
				return fmt.Sprintf("start %d end %d producers %+v", l.LogStartOffset(), l.LogEndOffset(), l.Producers())
			}
			wantFile := func(fsys vfs.FS, name, want string) {
				t.Helper()
				expect.RequireEqual(t, "contents of "+name, string(slurp(t, fsys, "/data/"+name)), want)
			}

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
				want = append(want, describe(l))
			}

			if clean {
				testkit.Check(t, m.Close())
				wantFile(fsys, ".kafka_cleanshutdown", `{"version":0,"brokerEpoch":-1}`)
				wantFile(fsys, "recovery-point-offset-checkpoint", "0\n3\na-b 0 10\na-b 1 20\na-b 2 30\n")
				wantFile(fsys, "replication-offset-checkpoint", "0\n3\na-b 0 10\na-b 1 20\na-b 2 30\n")
			} else {
				fsys = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll})
			}
			starts := testkit.Must(ReadInventory(fsys, "/data")).LogStarts
			expect.RequireEqual(t, "stored log start offsets", fmt.Sprint(starts), "map[a-b-0:1 a-b-1:4 a-b-2:7]")

			m = openTestManager(t, managerConfig(fsys))
			expect.RequireEqual(t, "the clean-shutdown file exists after the start",
				exists(t, fsys, "/data/.kafka_cleanshutdown"), false)
			stored := m.Existing()
			last := StoredLog{TP: storage.TopicPartition{Topic: "a-b", Partition: 2}, TopicID: storage.TopicID{9},
				Dir: "/data"}
			expect.RequireEqual(t, "stored logs", len(stored), 3)
			expect.RequireEqual(t, "last stored log", stored[2], last)
			for i, s := range stored {
				l, err := m.Open(s.TP, s.TopicID, testConfig())
				testkit.Check(t, err)
				expect.RequireEqual(t, fmt.Sprintf("%v after the restart", s.TP), describe(l), want[i])
			}
			if clean {
				checkpointed, ok := m.CheckpointedHighWatermark(storage.TopicPartition{Topic: "a-b", Partition: 1})
				expect.Equal(t, "the checkpoint has a high watermark for a-b-1", ok, true)
				expect.Equal(t, "checkpointed high watermark of a-b-1", checkpointed, 20)
			}

			testkit.Check(t, m.Close())
			wantFile(fsys, "log-start-offset-checkpoint", "0\n3\na-b 0 1\na-b 1 4\na-b 2 7\n")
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
		if life == 2 {
			expect.Equal(t, "log start offset of the new log", l.LogStartOffset(), 0)
			expect.Equal(t, "log end offset of the new log", l.LogEndOffset(), 20)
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
			expect.RequireNoError(t, "deleting the partition again", m.Delete(tp))
			_, err = (produce{}).to(l)
			expect.RequireErrorIs(t, "append to the deleted log", err, storage.ErrClosed)
			_, err = l.Read(15, 20, 100, true)
			expect.RequireErrorIs(t, "read of the deleted log", err, storage.ErrClosed)
			expect.RequireEqual(t, "stored logs after the deletion", m.Existing(), nil, cmpopts.EquateEmpty())
			expect.RequireEqual(t, "open logs after the deletion", len(m.Logs()), 0)

			l, err = m.Open(tp, storage.TopicID{2}, testConfig())
			testkit.Check(t, err)
			info := mustAppend(t, l, produce{})
			expect.RequireEqual(t, "offset of the new log's first append", info.FirstOffset, 0)
			expect.RequireEqual(t, "log start offset of the new log", info.LogStartOffset, 0)

			if crash {
				fsys = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll})
				m = openTestManager(t, managerConfig(fsys))
				if l, err = m.Open(tp, storage.TopicID{2}, testConfig()); err != nil {
					t.Fatal(err)
				}
				expect.Equal(t, "log start offset after a crash", l.LogStartOffset(), 0)
				expect.Equal(t, "log end offset after a crash", l.LogEndOffset(), 1)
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
				testkit.Check(t, m.RemoveDeleted(testNow+delay-1))
				expect.RequireEqual(t, "-delete directories before the delay", waiting(), 1)
				testkit.Check(t, m.RemoveDeleted(testNow+delay))
				expect.Equal(t, "-delete directories after the delay", waiting(), 0)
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
				l = openIn(t, m, testConfig())
				expect.RequireEqual(t, "log end offset", l.LogEndOffset(), 20)

				l.SetHighWatermark(20)
				testkit.Check(t, l.AdvanceLogStart(3))
				testkit.Check(t, m.Close())
				_, err := readOffsets(fsys, "/data/"+file)
				expect.ErrorIs(t, "reading the checkpoint after a clean shutdown", err, nil)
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
			t.Errorf("operations of Abandon: got a %s of %s, want only reads", op.Kind, op.Name)
		}
		return nil
	})
	m.Abandon()
	m.Abandon()
	fsys.SetFault(nil)

	m = openTestManager(t, managerConfig(fsys))
	expect.Equal(t, "the next start follows a clean shutdown", m.CleanStart(), false)
	expect.Equal(t, "log end offset", openIn(t, m, testConfig()).LogEndOffset(), 20)
	expect.ErrorIs(t, "Close", m.Close(), nil)
}

func TestManager_a_stopped_log_leaves_no_clean_mark(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTestManager(t, managerConfig(fsys, "/one", "/two"))
	for p := range int32(4) {
		if _, err := m.Open(storage.TopicPartition{Topic: "t", Partition: p}, testID, testConfig()); err != nil {
			t.Fatal(err)
		}
	}
	if names := fileNames(t, fsys, "/one"); len(names) < 4 {
		t.Fatalf("entries of /one: got %q, want at least 4, with its share of the partitions", names)
	}

	boom := errors.New("boom")
	l := m.Logs()[0]
	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite }, boom))
	_, err := (produce{}).to(l)
	expect.RequireErrorIs(t, "append that fails", err, boom)
	fsys.SetFault(nil)
	_, err = (produce{}).to(m.Logs()[1])
	expect.RequireNoError(t, "append to another log", err)

	expect.RequireErrorIs(t, "Close", m.Close(), boom)
	expect.Equal(t, "the stopped log's directory has a clean-shutdown file",
		exists(t, fsys, path.Dir(l.Dir())+"/.kafka_cleanshutdown"), false)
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
	expect.RequireErrorIs(t, "sync that can't rewrite the recovered bytes", l.Sync(), syscall.EIO)
	expect.RequireErrorIs(t, "Log.Err", l.Err(), syscall.EIO)

	mem.SetFault(nil)
	_ = l.Close(testNow)
	_ = m.Close()
	expect.Equal(t, "the clean-shutdown file exists", exists(t, mem, "/data/"+cleanShutdownFile), false)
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
	expect.RequireErrorIs(t, "Close", m.Close(), storage.ErrNoSpace)
	for dir, want := range map[string]bool{"/a": false, "/b": true} {
		expect.Equal(t, dir+" has a clean-shutdown file", exists(t, mem, dir+"/"+cleanShutdownFile), want)
	}
}

func TestManager_fresh_directory_costs_few_operations(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTestManager(t, managerConfig(fsys))
	if n := fsys.Ops(); n > 9 {
		t.Fatalf("operations to open a new directory: got %d, want at most 9", n)
	}

	before := fsys.Ops()
	l := openIn(t, m, testConfig())
	testkit.Check(t, l.AssignEpoch(0))
	if n := fsys.Ops() - before; n > 8 {
		t.Fatalf("operations for a new partition: got %d, want at most 8", n)
	}

	syncs := 0
	fsys.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
			syncs++
		}
		return nil
	})
	_, err := m.Open(storage.TopicPartition{Topic: "t", Partition: 1}, testID, testConfig())
	testkit.Check(t, err)
	expect.Equal(t, "syncs for a new partition", syncs, 0)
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
		epoch, maxToOpen, maxToStop := int32(0), int64(0), int64(8)
		if crashed {
			epoch = 1 // after an unclean shutdown a new epoch begins
			maxToOpen, maxToStop = 6*written, 8+2*written+3*partitions
		}

		m = openTestManager(t, managerConfig(fsys))
		before := fsys.Ops()
		open(epoch)
		if n := fsys.Ops() - before; n > maxToOpen {
			t.Errorf("operations to open the logs (after a crash: %t): got %d, want at most %d", crashed, n, maxToOpen)
		}

		before = fsys.Ops()
		testkit.Check(t, m.Checkpoint())
		testkit.Check(t, m.Close())
		if n := fsys.Ops() - before; n > maxToStop {
			t.Errorf("operations to shut down (after a crash: %t): got %d, want at most %d", crashed, n, maxToStop)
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
func TestManager_a_canceled_open_leaves_the_log_as_it_was(t *testing.T) {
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
			if moment < 20 {
				t.Fatalf("moments at which the open can be canceled: got %d, want at least 20", moment)
			}
			expect.RequireEqual(t, "state of the log after an open that isn't canceled", state(t, l), want)
			return
		}

		what := fmt.Sprintf("open that is canceled at moment %d", moment)
		expect.RequireErrorIs(t, what, err, storage.ErrClosed)
		expect.RequireEqual(t, "calls of Canceled in the "+what, requested, moment+1)
		if l, err = m.OpenKnown(tp, storage.TopicID{9}, cfg); err != nil {
			t.Fatal(err)
		}
		expect.RequireEqual(t, "state of the log after an "+what, state(t, l), want)
		testkit.Check(t, m.Close())
	}
}
