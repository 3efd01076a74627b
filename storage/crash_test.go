package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// history is what a client of a log knows.
type history struct {
	// sent are the batches that the client appended, in order.
	sent []batch.Header
	// durable is how many of them must survive a crash.
	durable int
	// before is what the log had before a truncation that a crash may have interrupted.
	before []batch.Header
	start  int64
	epoch  int32
}

// crashScript runs every kind of operation on a log. It returns the first error.
func crashScript(fsys vfs.FS, h *history, deletes bool) error {
	m, err := openCrashManager(fsys)
	if err != nil {
		return err
	}
	cfg := testConfig()
	cfg.SegmentBytes = 1500
	l, err := m.Open(testTP, testID, cfg)
	if err != nil {
		return err
	}
	seq := int32(0)
	send := func(p produce, origin Origin) error {
		b := p.batch()
		if origin == OriginCoordinator {
			b = batch.EndTxnMarker(p.ts, p.pid, p.epoch, batch.ControlAbort, 1)
		}
		info, err := appendAsLeader(l, testNow, h.epoch, origin, b)
		if err != nil {
			return err
		}
		hd, err := batch.ParseHeader(b)
		if err != nil {
			return err
		}
		if hd.BaseOffset != info.FirstOffset {
			return fmt.Errorf("base offset in the batch: got %d, want the append's first offset %d", hd.BaseOffset,
				info.FirstOffset)
		}
		h.sent = append(h.sent, hd)
		return nil
	}
	some := func(n int) error {
		for i := range n {
			p := produce{producer: true, pid: 1, seq: seq, n: 1 + i%2, size: 150, ts: testNow + int64(10*i)}
			seq += int32(p.n)
			if err := send(p, OriginClient); err != nil {
				return err
			}
			if i%4 == 3 {
				p = produce{producer: true, pid: 50 + int64(len(h.sent)), txn: true, size: 40, ts: testNow}
				if err := send(p, OriginClient); err != nil {
					return err
				}
				if i%8 == 7 {
					if err := send(p, OriginCoordinator); err != nil {
						return err
					}
				}
			}
		}
		return nil
	}
	sync := func() error {
		n := len(h.sent)
		if err := l.Sync(); err != nil {
			return err
		}
		h.durable = n
		return nil
	}
	if err := l.AssignEpoch(h.epoch); err != nil {
		return err
	}
	checkpoint := func() error { return errors.Join(m.Checkpoint(), m.SnapshotBusyLogs(1)) }
	steps := []func() error{
		func() error { return some(9) }, sync, func() error { return some(5) }, checkpoint, func() error { return some(6) },
		func() error {
			h.epoch++
			return l.AssignEpoch(h.epoch)
		},
		func() error { return some(4) }, sync, m.Checkpoint,
		func() error {
			keep := len(h.sent) - 7
			h.before = h.sent
			h.sent = append([]batch.Header(nil), h.sent[:keep]...)
			h.durable = min(h.durable, keep)
			seq = 0
			for _, b := range h.sent {
				if b.ProducerID == 1 {
					seq = b.LastSequence() + 1
				}
			}
			if err := l.TruncateTo(h.before[keep].BaseOffset); err != nil {
				return err
			}
			h.epoch++
			return nil
		},
		func() error { return some(6) }, sync,
		func() error {
			if !deletes {
				return nil
			}
			start := h.sent[h.durable/2].BaseOffset + 1
			if err := l.AdvanceLogStart(start); err != nil {
				return err
			}
			h.start = start
			_, err := l.ApplyRetention(testNow, l.LogEndOffset())
			return err
		},
		func() error { return some(9) },
		func() error {
			n := len(h.sent)
			if err := m.Close(); err != nil {
				return err
			}
			h.durable = n
			return nil
		},
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// isPrefix reports whether got are the first batches of all, starting at index from.
func isPrefix(got, all []batch.Header, from int) bool {
	return len(got) <= len(all)-from && slices.Equal(got, all[from:from+len(got)])
}

func lines(hs []batch.Header) string {
	var b strings.Builder
	for _, h := range hs {
		fmt.Fprintln(&b, h)
	}
	return b.String()
}

func checkAfterCrash(t *testing.T, fsys *vfs.Mem, h *history, deletes bool) {
	t.Helper()
	cfg := testConfig()
	cfg.SegmentBytes = 1500
	m, l := openCrashLog(t, fsys, cfg)
	if l.LogStartOffset() < h.start {
		t.Fatalf("log start offset after the crash: got %d, want at least %d", l.LogStartOffset(), h.start)
	}

	got := readAll(t, l, 400)
	find := func(all []batch.Header) int {
		for i, b := range all {
			if b.LastOffset() >= l.LogStartOffset() {
				return i
			}
		}
		return len(all)
	}
	ok := isPrefix(got, h.sent, find(h.sent)) && find(h.sent)+len(got) >= h.durable
	if !ok && h.before != nil {
		ok = isPrefix(got, h.before, find(h.before)) && find(h.before)+len(got) >= h.durable
	}
	if !ok {
		t.Fatalf("batches from offset %d after the crash: got\n%swant the first %d or more of those sent:\n%s"+
			"or of those before a truncation:\n%s", l.LogStartOffset(), lines(got), h.durable, lines(h.sent), lines(h.before))
	}

	for i := len(got) - 1; i >= 0; i-- {
		if b := got[i]; b.ProducerID == 1 && !b.IsControl() {
			p := produce{producer: true, pid: 1, seq: b.BaseSequence, n: int(b.NumRecords), size: 150}
			info, err := appendAsLeader(l, testNow, h.epoch, OriginClient, p.batch())
			expect.RequireNoError(t, "retry of the producer's last batch", err)
			expect.RequireEqual(t, "the retry of the producer's last batch is a duplicate", info.Duplicate, true)
			expect.RequireEqual(t, "first offset of the retry", info.FirstOffset, b.BaseOffset)
			break
		}
	}

	if !deletes {
		// Recovery has the same result as rebuilding everything from the .log files alone.
		bare := fsys.Clone()
		entries, err := bare.ReadDir("/data/t-0")
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		for _, e := range entries {
			if _, suffix, ok := SplitFileName(e.Name()); !ok || suffix != suffixLog {
				testkit.Check(t, bare.Remove("/data/t-0/"+e.Name()))
			}
		}
		again, err := OpenLog(bare, "/data/t-0", testTP, testID, cfg, OpenOptions{NowMillis: testNow, RecoveryPoint: -1})
		testkit.Check(t, err)
		wantState(t, "after recovery, compared with one rebuilt from the .log files", l, state(t, again))
	}

	end := l.LogEndOffset()
	expect.RequireEqual(t, "offset of the next append", mustAppend(t, l, produce{}).FirstOffset, end)
	testkit.Check(t, m.Close())
}

// After a crash at any file system operation, everything that was synced is there, and the log is a prefix of what
// was appended (LOG-02, -03, -04, DREC-05, IDEM-10).
func TestCrash_LOG_02_03_04_DREC_05_at_every_operation_leaves_a_prefix_with_all_synced_batches(t *testing.T) {
	testkit.SlowInRace(t)
	for _, deletes := range []bool{false, true} {
		t.Run(fmt.Sprintf("deletes=%v", deletes), func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			var whole history
			testkit.Check(t, crashScript(fsys, &whole, deletes))
			ops := fsys.Ops()
			if ops < 100 {
				t.Fatalf("operations of the script: got %d, want at least 100", ops)
			}
			if len(whole.before) == 0 {
				t.Fatal("batches before the script's truncation: got none, want some")
			}
			crashAtEach(t, ops, func(fsys *vfs.Mem) (func(*testing.T, *vfs.Mem), error) {
				var h history
				err := crashScript(fsys, &h, deletes)
				return func(t *testing.T, left *vfs.Mem) { checkAfterCrash(t, left, &h, deletes) }, err
			})
		})
	}
}

// crashAtEach runs a script once for each of its ops file system operations, crashes it there in several ways, and
// checks what is left. script returns the check, and the error with which it ended.
func crashAtEach(t *testing.T, ops int64, script func(fsys *vfs.Mem) (check func(t *testing.T, left *vfs.Mem),
	err error)) {
	t.Helper()
	for n := int64(1); n <= ops; n += testkit.Stride() {
		for _, c := range []struct {
			name string
			opts vfs.CrashOptions
			part int
		}{
			{"lose", vfs.CrashOptions{Unsynced: vfs.LoseUnsynced}, 0},
			{"prefix", vfs.CrashOptions{Unsynced: vfs.KeepPrefix, Seed: uint64(n)}, 0},
			{"subset torn", vfs.CrashOptions{Unsynced: vfs.KeepSubset, Tear: true, Seed: uint64(n)}, 0},
			{"another subset", vfs.CrashOptions{Unsynced: vfs.KeepSubset, Tear: true, Seed: uint64(n) + 1e6}, 0},
			{"process dies in the write", vfs.CrashOptions{Unsynced: vfs.KeepAll}, 17},
		} {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true, Fault: vfs.CrashWithin(n, c.part)})
			check, err := script(fsys)
			expect.RequireErrorIs(t, fmt.Sprintf("the script, with a crash at operation %d", n), err, vfs.ErrCrashed)
			if !t.Run(fmt.Sprintf("%d/%s", n, c.name), func(t *testing.T) { check(t, fsys.Crash(c.opts)) }) {
				t.FailNow()
			}
		}
	}
}

// The first failed write or sync stops the log permanently: nothing after it is acknowledged, and reads still succeed.
func TestFailure_PROD_34_LOG_16_first_error_stops_the_log(t *testing.T) {
	testkit.SlowInRace(t)
	boom := errors.New("boom")
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	var whole history
	testkit.Check(t, crashScript(fsys, &whole, true))
	for n := int64(1); n <= fsys.Ops(); n++ {
		fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true, Fault: vfs.FailWhere(func(op vfs.Op) bool {
			return op.N == n && (op.Kind == vfs.OpWrite || op.Kind == vfs.OpSync)
		}, boom)})
		var h history
		err := crashScript(fsys, &h, true)
		if err == nil {
			continue
		}
		expect.RequireErrorIs(t, fmt.Sprintf("the script, when operation %d fails", n), err, boom)
		// Check the log after the process has died, too.
		if !t.Run(fmt.Sprint(n), func(t *testing.T) {
			checkAfterCrash(t, fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll}),
				&h, true)
		}) {
			t.FailNow()
		}
	}
}

func TestFailure_a_failed_append_or_sync_takes_the_log_offline_for_writes(t *testing.T) {
	boom := errors.New("boom")
	for _, kind := range []vfs.OpKind{vfs.OpWrite, vfs.OpSync} {
		t.Run(kind.String(), func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			testkit.Check(t, fsys.MkdirAll("/data"))
			l := openTest(t, fsys, testConfig(), OpenOptions{})
			mustAppend(t, l, produce{n: 3, size: 10})

			fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == kind }, boom))
			end := l.LogEndOffset()
			var err error
			if kind == vfs.OpSync {
				err = l.Sync()
			} else {
				_, err = appendAsLeader(l, testNow, 0, OriginClient, produce{}.batch())
			}
			expect.RequireErrorIs(t, "the failed operation", err, ErrStorage)
			expect.RequireErrorIs(t, "cause of the failed operation", err, boom)

			fsys.SetFault(nil) // the disk works again, but the log stays stopped
			_, err = appendAsLeader(l, testNow, 0, OriginClient, produce{}.batch())
			expect.RequireErrorIs(t, "append after the failure", err, ErrStorage)
			expect.RequireErrorIs(t, "cause of the rejected append", err, boom)
			expect.RequireErrorIs(t, "sync after the failure", l.Sync(), ErrStorage)
			expect.RequireErrorIs(t, "Log.Err", l.Err(), boom)
			expect.Equal(t, "log end offset", l.LogEndOffset(), end)
			expect.Equal(t, "durable end offset", l.DurableEndOffset(), 0)
			expect.Equal(t, "readable batches", len(readAll(t, l, 1000)), 1)

			expect.ErrorIs(t, "Close", l.Close(testNow), boom)
			if l.Err() == nil {
				t.Error("Log.Err after Close: got no error, want the failure")
			}
		})
	}
}

func TestFailure_memory_budget_stops_nothing(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{Budget: 200_000})
	testkit.Check(t, fsys.MkdirAll("/data"))
	cfg := testConfig()
	cfg.SegmentBytes = 20_000
	cfg.RetentionBytes = 40_000
	cfg.FileDeleteDelayMillis = 0
	l := openTest(t, fsys, cfg, OpenOptions{})

	acked := int64(0)
	rejected := 0
	seq := int32(0)
	for i := range 3000 {
		info, err := appendAsLeader(l, testNow, 0, OriginClient, produce{producer: true, pid: 1, seq: seq,
			size: 200 + i%500}.batch())
		if errors.Is(err, ErrMemoryBudget) && !errors.Is(err, ErrStorage) {
			rejected++
			hs := readAll(t, l, 1<<20)
			expect.RequireEqual(t, fmt.Sprintf("end of the last batch after the rejected append %d", i),
				hs[len(hs)-1].NextOffset(), acked)
			if _, err := l.ApplyRetention(testNow, l.LogEndOffset()); err != nil {
				t.Fatal(err)
			}
			if _, err := l.ApplyRetention(testNow, l.LogEndOffset()); err != nil { // the files' delay is over
				t.Fatal(err)
			}
			continue
		}
		testkit.Check(t, err)
		seq++
		expect.RequireEqual(t, fmt.Sprintf("first offset of append %d", i), info.FirstOffset, acked)
		acked = info.LastOffset + 1
	}

	if rejected == 0 {
		t.Error("appends that the budget rejected: got none, want some")
	}
	expect.ErrorIs(t, "Log.Err", l.Err(), nil)
}
