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

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
						expect.RequireEqual(t, "log end offset after a rejected append", l.LogEndOffset(), end)
						expect.RequireNoError(t, "Log.Err after a rejected append", l.Err())
						return err
					}
					h, _ = batch.ParseHeader(b)
					expect.RequireEqual(t, "an accepted append is a duplicate", info.Duplicate, false)
					expect.RequireEqual(t, "first offset of an accepted append", info.FirstOffset, end)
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
	expect.RequireEqual(t, "log start offset after DeleteRecords", l.LogStartOffset(), start)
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
func TestFullDisk_LOG_02_PROD_34_every_operation_succeeds_once_there_is_space_again(t *testing.T) {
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
				wantBatches(t, fmt.Sprintf("acknowledged batches if the disk is full at operation %d", n), got, want)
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
					when := fmt.Sprintf("after a full disk at operation %d and a crash (%v)", n, crash)
					expect.RequireNoError(t, "opening the log "+when, err)
					wantState(t, when, again, before)
				}
			}
			if refused < testkit.Sample(50) {
				t.Fatalf("rejected operations: got %d, want at least %d", refused, testkit.Sample(50))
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
		_, err := appendAsLeader(l, testNow, 0, OriginClient, produce{size: 300}.batch())
		expect.RequireErrorIs(t, "append on the full disk", err, want)
		expect.RequireNoError(t, "Log.Err after the rejected append", l.Err())
	}
	refuse(ErrStorage)
	fails(func(op vfs.Op) bool { return op.Kind == vfs.OpTruncate })
	refuse(ErrStorage)
	fsys.SetFault(nil)
	mustAppend(t, l, produce{})
	testkit.Check(t, l.Sync())
	expect.RequireEqual(t, "batches after a kill",
		len(readAll(t, openTest(t, fsys.Clone(), testConfig(), OpenOptions{}), 1000)), 2)

	// If only the write fails, the file has its old size again.
	size := l.Size()
	fails(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite })
	refuse(ErrNoSpace)
	fsys.SetFault(nil)
	info, err := fsys.Stat("/data/t-0/" + offsetFile(0, suffixLog))
	testkit.Check(t, err)
	expect.Equal(t, "size of the file after the torn write", info.Size(), size)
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
	_, err := appendAsLeader(l, testNow, 0, OriginClient, produce{size: 300}.batch())
	expect.RequireErrorIs(t, "append on the full disk", err, ErrNoSpace)
	fsys.SetFault(nil)
	expect.Equal(t, "bytes behind the log's end", paddingBytes(t, l), 0)
}

// Network file systems may report a lack of space only at a sync. Then nothing is appended until the log's data has
// been written again and synced, and the data directory doesn't count as failed.
func TestFullDisk_after_a_sync_without_space_appends_wait_until_the_data_is_rewritten(t *testing.T) {
	for _, c := range []struct {
		name    string
		dropped bool
	}{{"what was written can be read", false}, {"the file system has dropped it", true}} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			m, l := openCrashLog(t, fsys, testConfig())
			m.OnDirFailure(func(path string, cause error) {
				t.Errorf("the data directory %s has failed with %v, want it online", path, cause)
			})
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
				expect.RequireErrorIs(t, what+" without space", err, ErrNoSpace)
				expect.RequireEqual(t, "the error of "+what+" is ErrStorage", errors.Is(err, ErrStorage), false)
				expect.RequireNoError(t, "Log.Err after "+what, l.Err())
			}
			later := testNow
			add := func() error {
				later += unsyncedRetryMillis
				_, err := appendAsLeader(l, later, 0, OriginClient, produce{}.batch())
				return err
			}

			refuse("a sync", l.Sync())
			refuse("another sync", l.Sync())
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
				err := add()
				expect.ErrorIs(t, "append behind lost records", err, ErrStorage)
				expect.ErrorIs(t, "cause of the rejected append", err, errDropped)
				if l.Err() == nil {
					t.Error("Log.Err after records were lost: got no error, want the log offline")
				}
				return
			}

			testkit.Check(t, add())
			expect.RequireNoError(t, "sync once there is space", l.Sync())
			expect.RequireEqual(t, "durable end offset", l.DurableEndOffset(), l.LogEndOffset())
			want := readAll(t, l, 100)
			expect.RequireEqual(t, "batches in the log", len(want), 7)
			_, l = openCrashLog(t, fsys.Crash(vfs.CrashOptions{}), testConfig())
			wantBatches(t, "batches after a power failure", readAll(t, l, 100), want)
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
			expect.RequireErrorIs(t, "sync without space", l.Sync(), ErrNoSpace)
			expect.RequireNoError(t, "Log.Err after the sync", l.Err())

			fsys.SetFault(nil)
			testkit.Check(t, m.Close())
			m, l = openCrashLog(t, fsys.Crash(vfs.CrashOptions{}), testConfig())
			wantBatches(t, "batches after the restart", readAll(t, l, 100), want)
			expect.Equal(t, "the restart follows a clean shutdown", m.CleanStart(), true)
			expect.Equal(t, "latest leader epoch", l.LatestEpoch(), 0)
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
	for attempt := range 3 {
		_, err := send()
		expect.RequireErrorIs(t, fmt.Sprintf("attempt %d without space", attempt), err, ErrNoSpace)
	}

	fsys.SetFault(nil)
	info, err := send()
	expect.RequireNoError(t, "retry once there is space", err)
	expect.Equal(t, "the retry is a duplicate", info.Duplicate, true)
	expect.Equal(t, "durable end offset", l.DurableEndOffset(), 1)
	expect.Equal(t, "log end offset", l.LogEndOffset(), 1)
}

// The bytes of a failed append aren't truncated concurrently with a sync: if the system then reports a lack of space to
// the append, the sync succeeds although records are lost.
func TestFullDisk_nothing_is_truncated_during_a_sync(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	mustAppend(t, l, produce{})
	refuse := func() {
		t.Helper()
		_, err := appendAsLeader(l, testNow, 0, OriginClient, produce{size: 300}.batch())
		expect.RequireErrorIs(t, "append during a sync", err, ErrNoSpace)
		expect.RequireNoError(t, "Log.Err after the rejected append", l.Err())
	}

	l.syncMu.Lock() // as Sync does
	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite },
		&vfs.PartialWrite{N: 100, Err: syscall.ENOSPC}))
	refuse()
	fsys.SetFault(nil)
	refuse()

	l.syncMu.Unlock()
	mustAppend(t, l, produce{})
	expect.Equal(t, "batches after a kill", len(readAll(t, openTest(t, fsys.Clone(), testConfig(), OpenOptions{}), 100)),
		2)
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
	expect.RequireNoError(t, "AdvanceLogStart on the full disk", l.AdvanceLogStart(start))
	expect.RequireEqual(t, "log start offset", l.LogStartOffset(), start)

	_, l = openCrashLog(t, fsys.Crash(vfs.CrashOptions{}), cfg)
	expect.Equal(t, "log start offset after a crash", l.LogStartOffset(), start)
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
			expect.Equal(t, "segments", segmentsOf(l), []int64{0})
			testkit.Check(t, l.Sync())
			fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite }, syscall.ENOSPC))
			testkit.Check(t, deleteAll(l))
			testkit.Check(t, l.RemoveDeleted(3*testNow))
			expect.Equal(t, "bytes on disk", bytesInFiles(l, ""), 0)

			_, recovered := openCrashLog(t, fsys.Clone().Crash(vfs.CrashOptions{}), testConfig())
			fsys.SetFault(nil)
			for when, l := range map[string]*Log{"after the deletion": l, "after a crash": recovered} {
				wantOffsets(t, when, l, batches, batches)
				expect.Equal(t, "the log needs a repair "+when, l.Integrity().NeedsRepair(), false)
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
	_, err := l.ApplyRetention(testNow, 10)
	expect.RequireNoError(t, "retention", err)
	if n := len(l.deletions.pending); n < 2 {
		t.Fatalf("pending deletions: got %d, want at least 2", n)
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
		t.Fatal("RemoveDeleted without space: got no error, want one")
	}

	fsys.SetFault(nil)
	testkit.Check(t, l.RemoveDeleted(due))
	expect.Equal(t, "bytes that wait for removal after the retry", l.deletions.bytes.Load(), 0)
}

func TestFullDisk_a_log_is_recovered_read_and_shortened_without_space(t *testing.T) {
	good := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	workload(t, good)
	end := good.LogEndOffset()
	for recoveryPoint := int64(0); recoveryPoint <= end; recoveryPoint += 9 {
		t.Run(fmt.Sprintf("recovery point %d", recoveryPoint), func(t *testing.T) {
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
				expect.Equal(t, "deleted segments", testkit.Must(deleted, err), 1)
				l.Discard()
				l = openTest(t, fsys, testConfig(), o)
			}

			fsys.SetFault(nil)
			mustAppend(t, l, produce{})
			l = reopenClean(t, l)
			start := l.LogStartOffset()
			expect.Equal(t, "offset that a reader reaches", testkit.Must(readUntilError(t, l, start)), end+1)
			expect.Equal(t, "aborted transactions", mustListAborted(t, l, start, end),
				mustListAborted(t, good, start, end))
		})
	}
}

func TestFullDisk_a_truncation_leaves_the_log_online(t *testing.T) {
	for offset := int64(0); offset < 160; offset += 7 {
		t.Run(fmt.Sprintf("offset %d", offset), func(t *testing.T) {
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
		})
	}
}
