package dirs

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// The high watermark that startup finds in the checkpoint is never above what was committed, even after truncations,
// crashes and moves.
func TestManager_REPL_01_the_checkpointed_high_watermark_follows_the_log(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	var m *Manager
	var l *storage.Log
	restart := func(after string, survival vfs.Survival, want int64) {
		t.Helper()
		fsys = fsys.Crash(vfs.CrashOptions{Unsynced: survival})
		m = openTwoDirs(t, fsys)
		l = openIn(t, m, testConfig())
		checkpointed, _ := m.CheckpointedHighWatermark(testTP)
		expect.RequireEqual(t, "checkpointed high watermark after "+after, checkpointed, want)
	}
	restart("the first start", vfs.KeepAll, 0)

	for range 10 {
		mustAppend(t, l, produce{})
	}
	l.SetHighWatermark(10)
	testkit.Check(t, errors.Join(l.Sync(), m.Checkpoint()))
	moveTo(t, m, testTP, "/b", 1<<20)
	restart("a move and a power failure", vfs.LoseUnsynced, 10)

	testkit.Check(t, l.TruncateTo(5))
	restart("a truncation and a kill", vfs.KeepAll, 5)

	mustAppend(t, l, produce{n: 3})
	l.SetHighWatermark(8)
	testkit.Check(t, m.CheckpointHighWatermarks())
	restart("the loss of unsynced records", vfs.LoseUnsynced, 5)

	mustAppend(t, l, produce{n: 3})
	restart("new records at the lost offsets", vfs.KeepAll, 5)
}

// startWatch records the largest log start that a reader can have seen. It looks before each file system operation.
type startWatch struct {
	log  atomic.Pointer[storage.Log]
	seen atomic.Int64
}

func (w *startWatch) look() {
	if l := w.log.Load(); l != nil {
		w.seen.Store(max(w.seen.Load(), l.LogStartOffset()))
	}
}

// startScript moves the log start in every possible way. It returns the first error.
func startScript(fsys *vfs.Mem, w *startWatch) error {
	m, err := openCrashManager(fsys)
	if err != nil {
		return err
	}
	cfg := testConfig()
	cfg.SegmentBytes, cfg.RetentionMillis = 600, -1
	l, err := m.Open(testTP, testID, cfg)
	if err != nil {
		return err
	}
	w.log.Store(l)
	if err := l.AssignEpoch(0); err != nil {
		return err
	}
	i := int64(0)
	some := func(n int) error {
		for range n {
			i++
			if _, err := (produce{size: 200, ts: testNow + i*1000, leaderEpoch: int32(i / 10)}).to(l); err != nil {
				return err
			}
		}
		return nil
	}
	retain := func(now int64, change func(*storage.LogConfig)) error {
		c := cfg
		change(&c)
		l.SetConfig(c)
		_, err := l.ApplyRetention(now, l.LogEndOffset())
		return err
	}
	for _, step := range []func() error{
		func() error { return some(8) },
		func() error { // deletes segments that were never synced
			return retain(testNow+7000, func(c *storage.LogConfig) { c.RetentionMillis = 2500 })
		},
		l.Sync,
		func() error { return some(6) },
		m.Checkpoint,
		func() error { return l.AdvanceLogStart(l.LogEndOffset() - 3) },
		m.Checkpoint,
		func() error { return retain(testNow, func(*storage.LogConfig) {}) },
		func() error { return some(6) },
		func() error { return retain(testNow, func(c *storage.LogConfig) { c.RetentionBytes = 900 }) },
		func() error { return some(4) },
		func() error {
			_, _, err := l.DropOldest(testNow, l.LogEndOffset(), 1)
			return err
		},
		m.Checkpoint,
		func() error { // deletes everything
			return retain(testNow+1e9, func(c *storage.LogConfig) { c.RetentionMillis = 1000 })
		},
		m.Checkpoint,
		func() error { return m.RemoveDeleted(testNow + 1e9) },
		func() error { return some(2) },
		m.Checkpoint,
		func() error { return l.TruncateTo(l.LogStartOffset()) }, // as a follower
		func() error { return some(2) },
		func() error { return l.AdvanceLogStart(l.LogEndOffset()) },
		m.Close,
	} {
		if err := step(); err != nil {
			return err
		}
		w.look()
	}
	return nil
}

// A log start that readers can have seen before a crash, at any operation, still holds after that crash and after a
// second one (LOG-04, LOG-10, DREC-05).
func TestLogStart_LOG_04_LOG_10_DREC_05_never_moves_back(t *testing.T) {
	testkit.Slow(t)
	testkit.SlowInRace(t)
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	var whole startWatch
	testkit.Check(t, startScript(fsys, &whole))
	expect.RequireEqual(t, "log start offset at the end of the script", whole.seen.Load(), 26)

	for n := int64(1); n <= fsys.Ops(); n++ {
		for _, opts := range []vfs.CrashOptions{
			{Unsynced: vfs.LoseUnsynced}, {Unsynced: vfs.KeepPrefix, Seed: uint64(n)}, {Unsynced: vfs.KeepSubset, Tear: true,
				Seed: uint64(n)}, {Unsynced: vfs.KeepAll},
		} {
			var w startWatch
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			fsys.SetFault(func(op vfs.Op) error {
				w.look()
				if op.N == n {
					return vfs.ErrCrashed
				}
				return nil
			})
			expect.RequireErrorIs(t, fmt.Sprintf("the script, with a crash at operation %d", n), startScript(fsys, &w),
				vfs.ErrCrashed)

			for round := range 2 {
				fsys = fsys.Crash(opts)
				m, err := openCrashManager(fsys)
				testkit.Check(t, err)
				cfg := testConfig()
				cfg.SegmentBytes = 600
				l, err := m.Open(testTP, testID, cfg)
				when := fmt.Sprintf("after crash %d (%+v) at operation %d", round, opts, n)
				expect.RequireNoError(t, "opening the log "+when, err)
				if got := l.LogStartOffset(); got < w.seen.Load() || got > l.LogEndOffset() {
					t.Fatalf("log start offset %s: got %d, want %d to %d", when, got, w.seen.Load(), l.LogEndOffset())
				}
				expect.RequireEqual(t, "leader epoch below the log start offset "+when, l.EpochOf(l.LogStartOffset()-1), -1)

				w.seen.Store(l.LogStartOffset())
				mustAppend(t, l, produce{size: 200})
				testkit.Check(t, m.Checkpoint())
			}
		}
	}
}

// The process is killed at any operation, and later the power fails. The log start that the second process showed
// must still hold then. The second process may have found segments gone whose removal wasn't durable yet.
func TestLogStart_LOG_04_survives_a_kill_and_then_a_power_failure(t *testing.T) {
	testkit.SlowInRace(t)
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	var whole startWatch
	testkit.Check(t, startScript(fsys, &whole))
	cfg := testConfig()
	cfg.SegmentBytes = 600
	for n := int64(1); n <= fsys.Ops(); n++ {
		fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		fsys.SetFault(vfs.CrashAt(n))
		var w startWatch
		expect.RequireErrorIs(t, fmt.Sprintf("the script, with a kill at operation %d", n), startScript(fsys, &w),
			vfs.ErrCrashed)
		for _, checkpointed := range []bool{false, true} {
			left := fsys.Clone()
			m, l := openCrashLog(t, left, cfg)
			if checkpointed {
				testkit.Check(t, m.eachDir(m.writeDirCheckpoints))
			}
			shown := l.LogStartOffset()
			_, l = openCrashLog(t, left.Crash(vfs.CrashOptions{}), cfg)
			if l.LogStartOffset() < shown {
				t.Fatalf("log start offset after a kill at operation %d and a power failure (checkpointed: %t): "+
					"got %d, want at least %d", n, checkpointed, l.LogStartOffset(), shown)
			}
		}
	}
}

// After Reset, the name of the new first segment isn't durable yet. Until it is, the checkpoint must contain the log
// start.
func TestLogStart_LOG_04_survives_a_crash_after_a_reset(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	m, l := openCrashLog(t, fsys, testConfig())
	mustAppend(t, l, produce{})
	testkit.Check(t, l.Sync())
	testkit.Check(t, l.Reset(500))
	testkit.Check(t, m.eachDir(m.writeDirCheckpoints))

	_, l = openCrashLog(t, fsys.Crash(vfs.CrashOptions{}), testConfig())
	expect.Equal(t, "log start offset after the crash", l.LogStartOffset(), 500)
	expect.Equal(t, "log end offset after the crash", l.LogEndOffset(), 500)
}
