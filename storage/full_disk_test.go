package storage

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// fullAt simulates a disk that is full from operation n on, until the number of failed operations reaches lasts. part
// is how many bytes a failing write still writes.
func fullAt(n int64, lasts int64, part int, code error) vfs.Fault {
	var failed atomic.Int64
	return func(op vfs.Op) error {
		if op.N < n {
			return nil
		}
		switch op.Kind {
		case vfs.OpWrite, vfs.OpCreate, vfs.OpMkdir:
		case vfs.OpRename:
			if !strings.HasSuffix(op.To, suffixDeleted) {
				return nil
			}
		default:
			return nil
		}
		if failed.Add(1) > lasts {
			return nil
		}
		if op.Kind == vfs.OpWrite && part > 0 {
			return &vfs.PartialWrite{N: part, Err: code}
		}
		return code
	}
}

// untilSpace calls do until it doesn't fail for lack of space. It returns the last call's error, and the number of
// calls that found no space.
func untilSpace(do func() error) (err error, rejected int) {
	for rejected = 0; ; rejected++ {
		if err = do(); !errors.Is(err, ErrNoSpace) || rejected > 100 {
			return err, rejected
		}
	}
}

// fullDiskScript runs every kind of operation on a log, and repeats those that fail for lack of space. It returns the
// batches that must be in the log at the end, and the number of failures.
func fullDiskScript(t *testing.T, fsys *vfs.Mem) (acked []batch.Header, l *Log, rejected int) {
	t.Helper()
	must := func(what string, do func() error) {
		t.Helper()
		err, n := untilSpace(do)
		rejected += n
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	var m DataDirs
	must("opening the directories", func() (err error) {
		m, err = openCrashManager(fsys)
		if vfs.NoSpace(err) {
			err = fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
		return err
	})
	cfg := testConfig()
	cfg.SegmentBytes = 1500
	must("opening", func() (err error) {
		l, err = m.Open(testTP, testID, cfg)
		return err
	})
	must("leading", func() error { return l.AssignEpoch(0) })
	seq, epoch := int32(0), int32(0)
	some := func(n int) {
		for i := range n {
			p := produce{producer: true, pid: 1, seq: seq, n: 1 + i%2, size: 150, ts: testNow + int64(10*i)}
			if i%3 == 2 {
				p.producer, p.pid, p.txn, p.seq = true, int64(100+len(acked)), true, 0
			} else {
				seq += int32(p.n)
			}
			send := func(b []byte, origin Origin) {
				var h batch.Header
				must("an append", func() error {
					end := l.LogEndOffset()
					b := bytes.Clone(b) // keep the original to send it again
					info, err := appendAsLeader(l, testNow, epoch, origin, b)
					if err != nil {
						if l.LogEndOffset() != end || l.Err() != nil {
							t.Fatalf("a refused append moved the end from %d to %d, %v", end, l.LogEndOffset(), l.Err())
						}
						return err
					}
					h, _ = batch.ParseHeader(b)
					if info.Duplicate || info.FirstOffset != end {
						t.Fatalf("an append that was refused before is %+v", info)
					}
					return nil
				})
				acked = append(acked, h)
			}
			send(p.batch(), OriginClient)
			if p.txn {
				send(batch.EndTxnMarker(p.ts, p.pid, p.epoch, batch.ControlAbort, 1), OriginCoordinator)
			}
		}
	}
	some(12)
	must("a sync", l.Sync)
	some(6)
	epoch++
	must("leading again", func() error { return l.AssignEpoch(epoch) })
	some(6)
	must("a checkpoint", func() error {
		err := m.Checkpoint()
		if vfs.NoSpace(err) {
			err = fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
		return err
	})
	start := acked[10].BaseOffset
	must("deleting records", func() error { return l.AdvanceLogStart(start) })
	if l.LogStartOffset() != start {
		t.Fatalf("the log starts at %d", l.LogStartOffset())
	}
	must("retention", func() error {
		_, err := l.ApplyRetention(testNow, l.LogEndOffset())
		return err
	})
	some(6)
	must("a sync", l.Sync)
	return acked[10:], l, rejected
}

// If the disk or a quota is full at any point, operations fail and leave nothing behind. Once there is space they
// succeed, without a restart, and after a crash the log has exactly what was acknowledged (PROD-34, LOG-02).
func TestFullDisk_LOG_02_PROD_34_at_every_operation(t *testing.T) {
	testkit.SlowInRace(t)
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	want, _, _ := fullDiskScript(t, fsys)
	ops := fsys.Ops()
	for _, c := range []struct {
		name  string
		code  error
		lasts int64
		part  int
	}{
		{"once, nothing written", syscall.ENOSPC, 1, 0},
		{"once, torn", syscall.ENOSPC, 1, 37},
		{"for a while, a quota", syscall.EDQUOT, 5, 61},
	} {
		t.Run(c.name, func(t *testing.T) {
			refused := 0
			for n := int64(1); n <= ops; n += testkit.Stride() {
				fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
				fsys.SetFault(fullAt(n, c.lasts, c.part, c.code))
				got, l, times := fullDiskScript(t, fsys)
				refused += times
				if lines(got) != lines(want) {
					t.Fatalf("full at %d: %s", n, diffLines(lines(got), lines(want)))
				}
				before := state(t, l)
				for i, crash := range []vfs.Survival{vfs.KeepAll, vfs.LoseUnsynced, vfs.KeepSubset} {
					if n%3 != int64(i) {
						continue
					}
					after := fsys.Clone().Crash(vfs.CrashOptions{Unsynced: crash, Seed: uint64(n)})
					m, err := openCrashManager(after)
					testkit.Check(t, err)
					cfg := l.Config()
					again, err := m.Open(testTP, testID, cfg)
					if err != nil {
						t.Fatalf("full at %d, then %v: %v", n, crash, err)
					}
					if s := state(t, again); s != before {
						t.Fatalf("full at %d, then %v: %s", n, crash, diffLines(s, before))
					}
				}
			}
			if refused < testkit.Sample(50) {
				t.Fatalf("refused %d times only", refused)
			}
		})
	}
}

// The bytes of a failed append are removed before the next append is acknowledged, so no crash can bring them back.
func TestFullDisk_LOG_02_a_torn_write_is_truncated_before_the_next(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	testkit.Check(t, fsys.MkdirAll("/data"))
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	mustAppend(t, l, produce{n: 2, size: 30})
	testkit.Check(t, l.Sync())
	fails := func(match func(vfs.Op) bool) {
		fsys.SetFault(vfs.FailWhere(match, &vfs.PartialWrite{N: 100, Err: syscall.ENOSPC}))
	}

	// If truncating these bytes also fails, nothing is appended until it succeeds, even if there is space for the write.
	fails(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite || op.Kind == vfs.OpTruncate })
	refuse := func(want error) {
		t.Helper()
		if _, err := appendAsLeader(l, testNow, 0, OriginClient, produce{size: 300}.batch()); !errors.Is(err, want) ||
			l.Err() != nil {
			t.Fatalf("%v; stopped: %v", err, l.Err())
		}
	}
	refuse(ErrStorage)
	fails(func(op vfs.Op) bool { return op.Kind == vfs.OpTruncate })
	refuse(ErrStorage)
	fsys.SetFault(nil)
	mustAppend(t, l, produce{})
	testkit.Check(t, l.Sync())
	if got := readAll(t, openTest(t, fsys.Clone(), testConfig(), OpenOptions{}), 1000); len(got) != 2 {
		t.Fatal(got)
	}

	// If only the write fails, the file has its old size again.
	size := l.Size()
	fails(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite })
	refuse(ErrNoSpace)
	fsys.SetFault(nil)
	info, err := fsys.Stat("/data/t-0/" + offsetFile(0, suffixLog))
	if err != nil || info.Size() != size {
		t.Fatalf("%v bytes, want %d: %v", info.Size(), size, err)
	}
}

// countless is a file system whose files, like an os.File, don't report how much a failed write has written.
type countless struct{ vfs.FS }

type countlessFile struct{ vfs.File }

func (c countless) Open(name string, flag int) (vfs.File, error) {
	f, err := c.FS.Open(name, flag)
	if err != nil {
		return nil, err
	}
	return countlessFile{f}, nil
}

func (f countlessFile) WriteAt(b []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(b, off)
	if err != nil {
		n = 0
	}
	return n, err
}

func TestFullDisk_a_torn_write_is_truncated_even_if_the_system_doesnt_report_its_length(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	l := openTest(t, countless{fsys}, testConfig(), OpenOptions{})
	mustAppend(t, l, produce{})
	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite },
		&vfs.PartialWrite{N: 100, Err: syscall.ENOSPC}))
	if _, err := appendAsLeader(l, testNow, 0, OriginClient, produce{size: 300}.batch()); !errors.Is(err, ErrNoSpace) {
		t.Fatal(err)
	}
	fsys.SetFault(nil)
	if n := paddingBytes(t, l); n != 0 {
		t.Error(n, "bytes are left behind the log's end")
	}
}

// Network file systems may report a lack of space only at a sync. Then nothing is appended until the log's data has
// been written again and synced, and the data directory doesn't count as failed.
func TestFullDisk_a_sync_that_finds_no_space(t *testing.T) {
	for _, c := range []struct {
		name    string
		dropped bool
	}{{"what was written can be read", false}, {"the file system has dropped it", true}} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			m, l := openCrashLog(t, fsys, testConfig())
			m.OnDirFailure(func(path string, cause error) { t.Errorf("%s has failed: %v", path, cause) })
			fill(t, l, 3)
			testkit.Check(t, l.Sync())
			durable := l.Size()
			fill(t, l, 3)
			fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
				return op.Kind == vfs.OpSync &&
					strings.HasSuffix(op.Name, suffixLog)
			}, syscall.ENOSPC))
			refuse := func(what string, err error) {
				t.Helper()
				if !errors.Is(err, ErrNoSpace) || errors.Is(err, ErrStorage) || l.Err() != nil {
					t.Fatalf("%s gives %v; stopped: %v", what, err, l.Err())
				}
			}
			later := testNow
			add := func() error {
				later += unsyncedRetryMillis
				_, err := appendAsLeader(l, later, 0, OriginClient, produce{}.batch())
				return err
			}
			refuse("a sync", l.Sync())
			refuse("another one", l.Sync())
			refuse("an append", add())
			if c.dropped {
				f, err := fsys.Open(l.Dir()+"/"+offsetFile(0, suffixLog), os.O_RDWR)
				testkit.Check(t, err)
				if _, err := f.WriteAt(make([]byte, 40), durable+10); err != nil {
					t.Fatal(err)
				}
				f.Close()
			}
			fsys.SetFault(nil)
			if c.dropped {
				if err := add(); !errors.Is(err, ErrStorage) || !errors.Is(err, errDropped) || l.Err() == nil {
					t.Fatalf("an append behind records that are lost gives %v", err)
				}
				return
			}
			testkit.Check(t, add())
			if err := l.Sync(); err != nil || l.DurableEndOffset() != l.LogEndOffset() {
				t.Fatal(err, l.DurableEndOffset())
			}
			want := readAll(t, l, 100)
			_, l = openCrashLog(t, fsys.Crash(vfs.CrashOptions{}), testConfig())
			if got := readAll(t, l, 100); lines(got) != lines(want) || len(got) != 7 {
				t.Errorf("after a loss of power: %s", diffLines(lines(got), lines(want)))
			}
		})
	}
}

// A shutdown retries a sync that ran out of space, so that the log is closed cleanly if space is available by then.
func TestFullDisk_a_shutdown_retries_a_sync_that_found_no_space(t *testing.T) {
	for _, file := range []string{suffixLog, leaderEpochFile} {
		t.Run(file, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			m, l := openCrashLog(t, fsys, testConfig())
			fill(t, l, 3)
			want := readAll(t, l, 100)
			fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
				return op.Kind == vfs.OpSync && strings.HasSuffix(op.Name, file)
			}, syscall.ENOSPC))
			if err := l.Sync(); !errors.Is(err, ErrNoSpace) || l.Err() != nil {
				t.Fatalf("%v; stopped: %v", err, l.Err())
			}
			fsys.SetFault(nil)
			testkit.Check(t, m.Close())
			m, l = openCrashLog(t, fsys.Crash(vfs.CrashOptions{}), testConfig())
			if got := readAll(t, l, 100); lines(got) != lines(want) || !m.CleanStart() || l.LatestEpoch() != 0 {
				t.Errorf("clean: %v, epoch %d, %s", m.CleanStart(), l.LatestEpoch(), diffLines(lines(got), lines(want)))
			}
		})
	}
}

// With flush.messages=1, a producer that repeats a batch whose sync found no space gets no acknowledgement before the
// batch is durable.
func TestFullDisk_IDEM_03_a_repeated_batch_waits_for_its_sync(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	cfg := testConfig()
	cfg.FlushMessages = 1
	l := openTest(t, fsys, cfg, OpenOptions{})
	send := func() (AppendInfo, error) {
		return appendAsLeader(l, testNow, 0, OriginClient, produce{producer: true, pid: 7}.batch())
	}
	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
		return op.Kind == vfs.OpSync && strings.HasSuffix(op.Name, suffixLog)
	}, syscall.ENOSPC))
	for range 3 {
		if _, err := send(); !errors.Is(err, ErrNoSpace) {
			t.Fatalf("without room: %v", err)
		}
	}
	fsys.SetFault(nil)
	if info, err := send(); err != nil || !info.Duplicate || l.DurableEndOffset() != 1 || l.LogEndOffset() != 1 {
		t.Fatalf("%+v, %v, durable up to %d", info, err, l.DurableEndOffset())
	}
}

// The bytes of a failed append aren't truncated concurrently with a sync: if the system then reports a lack of space to
// the append, the sync succeeds although records are lost.
func TestFullDisk_nothing_is_truncated_during_a_sync(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	mustAppend(t, l, produce{})
	refuse := func() {
		t.Helper()
		if _, err := appendAsLeader(l, testNow, 0, OriginClient, produce{size: 300}.batch()); !errors.Is(err,
			ErrNoSpace) || l.Err() != nil {
			t.Fatalf("%v; stopped: %v", err, l.Err())
		}
	}
	l.syncMu.Lock() // as Sync does
	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite },
		&vfs.PartialWrite{N: 100, Err: syscall.ENOSPC}))
	refuse()
	fsys.SetFault(nil)
	refuse()
	l.syncMu.Unlock()
	mustAppend(t, l, produce{})
	if got := readAll(t, openTest(t, fsys.Clone(), testConfig(), OpenOptions{}), 100); len(got) != 2 {
		t.Fatal(got)
	}
}

// Records can be deleted on a full disk: whole segments are removed before the new log start is written.
func TestFullDisk_DREC_04_05_records_are_deleted_without_space(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	cfg := testConfig()
	cfg.SegmentBytes = 800
	_, l := openCrashLog(t, fsys, cfg)
	for range 10 {
		mustAppend(t, l, produce{size: 200})
	}
	bases := segmentsOf(l)
	testkit.Check(t, l.Sync())
	removed := false
	fsys.SetFault(func(op vfs.Op) error { // there is space again once the first file is removed
		if op.Kind == vfs.OpRemove && strings.HasSuffix(op.Name, suffixLog+suffixDeleted) {
			removed = true
		}
		if !removed && (op.Kind == vfs.OpWrite || op.Kind == vfs.OpCreate) {
			return syscall.ENOSPC
		}
		return nil
	})
	start := bases[len(bases)-1] + 1
	if err := l.AdvanceLogStart(start); err != nil || l.LogStartOffset() != start {
		t.Fatal(l.LogStartOffset(), err)
	}
	m, err := openCrashManager(fsys.Crash(vfs.CrashOptions{}))
	testkit.Check(t, err)
	if l, err = m.Open(testTP, testID, cfg); err != nil || l.LogStartOffset() != start {
		t.Fatal(err, l.LogStartOffset())
	}
}

func TestFullDisk_the_only_segment_is_deleted_without_space(t *testing.T) {
	for name, deleteAll := range map[string]func(*Log) error{
		"by retention":     func(l *Log) error { _, err := l.ApplyRetention(2*testNow, l.LogEndOffset()); return err },
		"by DeleteRecords": func(l *Log) error { return l.AdvanceLogStart(l.LogEndOffset()) },
	} {
		t.Run(name, func(t *testing.T) {
			const batches = 10
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			_, l := openCrashLog(t, fsys, testConfig())
			for seq := range int32(batches) {
				mustAppend(t, l, produce{producer: true, pid: 1, seq: seq, size: 200})
			}
			wantEqual(t, "segments", segmentsOf(l), []int64{0})
			testkit.Check(t, l.Sync())
			fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite }, syscall.ENOSPC))
			testkit.Check(t, deleteAll(l))
			testkit.Check(t, l.RemoveDeleted(3*testNow))
			wantEqual(t, "bytes on disk", bytesInFiles(l, ""), 0)

			_, recovered := openCrashLog(t, fsys.Clone().Crash(vfs.CrashOptions{}), testConfig())
			fsys.SetFault(nil)
			for _, l := range []*Log{l, recovered} {
				wantEqual(t, "offsets", []int64{l.LogStartOffset(), l.LogEndOffset()}, []int64{batches, batches})
				wantEqual(t, "needs a repair", l.NeedsRepair(), false)
				mustAppend(t, l, produce{producer: true, pid: 1, seq: batches})
			}
		})
	}
}

// Some file systems need space to remove a file.
func TestFullDisk_a_failed_removal_is_repeated_and_counted_once(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	cfg := testConfig()
	cfg.SegmentBytes, cfg.RetentionBytes = 400, 400
	_, l := openCrashLog(t, fsys, cfg)
	fill(t, l, 10)
	if n, err := l.ApplyRetention(testNow, 10); err != nil || len(l.deletions.pending) < 2 {
		t.Fatal(n, err)
	}
	second := l.deletions.pending[1].files[0]
	fsys.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpRemove && op.Name == second {
			return syscall.ENOSPC
		}
		return nil
	})
	due := testNow + cfg.FileDeleteDelayMillis
	if err := l.RemoveDeleted(due); err == nil {
		t.Fatal("the removal didn't fail")
	}
	fsys.SetFault(nil)
	testkit.Check(t, l.RemoveDeleted(due))
	if left := l.deletions.bytes.Load(); left != 0 {
		t.Errorf("%d bytes are counted as waiting for removal", left)
	}
}

func TestFullDisk_a_log_is_recovered_read_and_shortened_without_space(t *testing.T) {
	good := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	workload(t, good)
	end := good.LogEndOffset()
	for recoveryPoint := int64(0); recoveryPoint <= end; recoveryPoint += 9 {
		fsys := testDirFS(t).(*vfs.Mem)
		o := OpenOptions{RecoveryPoint: recoveryPoint, BootID: "boot", Replica: true, ExpectManifest: true}
		l := openTest(t, fsys, testConfig(), o)
		workload(t, l)
		if recoveryPoint > 0 {
			testkit.Check(t, l.Sync())
		}
		l.Discard()
		fsys.SetFault(fullDisk)
		l = openTest(t, fsys, testConfig(), o)
		wantSameState(t, l, good)
		for range 2 {
			deleted, _, err := l.DropOldest(testNow, end, 1)
			wantEqual(t, "deleted segments", testkit.Must(deleted, err), 1)
			l.Discard()
			l = openTest(t, fsys, testConfig(), o)
		}
		fsys.SetFault(nil)
		mustAppend(t, l, produce{})
		l = reopenClean(t, l)
		start := l.LogStartOffset()
		wantEqual(t, "end of reading", testkit.Must(readUntilError(t, l, start)), end+1)
		wantEqual(t, "aborted", testkit.Must(l.AbortedTxns(start, end)), testkit.Must(good.AbortedTxns(start, end)))
	}
}

func TestFullDisk_a_truncation_leaves_the_log_online(t *testing.T) {
	for offset := int64(0); offset < 160; offset += 7 {
		good, l := openTest(t, testDirFS(t), testConfig(), OpenOptions{}), newObservedLog(t, testConfig())
		workload(t, good)
		workload(t, l.Log)
		testkit.Check(t, l.SyncClosed())
		l.failing = fullDisk
		testkit.Check(t, errors.Join(good.TruncateTo(offset), l.TruncateTo(offset)))
		wantSameState(t, l.Log, good)
		l.failing = nil
		appendInEpoch(t, good, 9, produce{n: 100})
		appendInEpoch(t, l.Log, 9, produce{n: 100})
		l.reopen(offset%2 == 0)
		wantSameState(t, l.Log, reopenClean(t, good))
	}
}
