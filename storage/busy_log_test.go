package storage

import (
	"errors"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/sim/seeds"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// hookedFS calls its hook before each operation, except for operations that happen while the hook runs.
type hookedFS struct {
	vfs.FS
	mu   sync.Mutex
	hook func(op string)
}

type hookedFile struct {
	vfs.File
	fs *hookedFS
}

func (h *hookedFS) set(hook func(op string)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.hook = hook
}

func (h *hookedFS) before(op, name string) {
	if !h.mu.TryLock() {
		return
	}
	defer h.mu.Unlock()
	if h.hook != nil {
		h.hook(op + " " + name)
	}
}

func (h *hookedFS) Open(name string, flag int) (vfs.File, error) {
	h.before("open", name)
	f, err := h.FS.Open(name, flag)
	if err != nil {
		return nil, err
	}
	return &hookedFile{f, h}, nil
}

func (h *hookedFS) Remove(name string) error {
	h.before("remove", name)
	return h.FS.Remove(name)
}

func (h *hookedFS) Rename(from, to string) error {
	h.before("rename", from)
	return h.FS.Rename(from, to)
}

func (h *hookedFS) SyncDir(name string) error {
	h.before("sync folder", name)
	return h.FS.SyncDir(name)
}

func (f *hookedFile) Truncate(size int64) error {
	f.fs.before("truncate", f.Name())
	return f.File.Truncate(size)
}

func (f *hookedFile) Sync() error {
	f.fs.before("sync", f.Name())
	return f.File.Sync()
}

func (f *hookedFile) WriteAt(b []byte, off int64) (int, error) {
	f.fs.before("write", f.Name())
	return f.File.WriteAt(b, off)
}

func (f *hookedFile) ReadAt(b []byte, off int64) (int, error) {
	f.fs.before("read", f.Name())
	return f.File.ReadAt(b, off)
}

// busyLog is a log on which two operations run at the same time, with its expected contents. It is in one of two data
// directories.
type busyLog struct {
	t   *testing.T
	r   *rand.Rand
	mem *vfs.Mem
	fs  *hookedFS
	m   DataDirs
	l   *Log
	cfg LogConfig
	// count numbers the batches, so that no two are alike.
	count atomic.Int64
	epoch int32

	// mu is held while the log and the fields below change together.
	mu sync.Mutex
	// want has the headers of the batches that the log should have, by base offset.
	want map[int64]batch.Header
	// sent has the headers of all batches that were ever appended.
	sent map[batch.Header]bool
	// compacted is true if a compaction may have removed or changed batches, removed if the partition was deleted.
	compacted, removed atomic.Bool
}

func newBusyLog(t *testing.T, seed uint64) *busyLog {
	b := &busyLog{t: t, r: rand.New(rand.NewPCG(seed, 0)), cfg: testConfig(), want: map[int64]batch.Header{},
		sent: map[batch.Header]bool{}}
	b.cfg.SegmentBytes = 1200
	b.start(vfs.NewMem(vfs.MemOptions{TrackSync: true}))
	return b
}

// start opens the log from the given disk, as a new process would.
func (b *busyLog) start(mem *vfs.Mem) {
	b.t.Helper()
	b.mem, b.fs = mem, &hookedFS{FS: mem}
	b.m = openTwoDirs(b.t, b.fs)
	var err error
	if b.l, err = b.m.Open(testTP, testID, b.cfg); err != nil {
		b.t.Fatal(err)
	}
}

// during runs first. Before each file system operation of first it calls now, and when that returns true, it runs
// second. If second waits for a lock, first continues meanwhile. It returns the operation before which second ran, or
// "" if it didn't.
func (b *busyLog) during(first, second func(*busyLog) error, now func(op string) bool) (op string, err error) {
	done := make(chan error, 1)
	b.fs.set(func(next string) {
		if !now(next) || op != "" {
			return
		}
		op = next
		ended := make(chan struct{})
		go func() {
			done <- second(b)
			close(ended)
		}()
		select {
		case <-ended:
		case <-time.After(time.Millisecond): // second waits for a lock, or is slow, which is just as good a test
		}
	})
	err = first(b)
	b.fs.set(nil)
	if op != "" {
		err = errors.Join(err, <-done)
	}
	b.forgetCut()
	return op, err
}

func (b *busyLog) put(records []byte, origin Origin) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, err := appendAsLeader(b.l, testNow, b.epoch, origin, records); err != nil {
		return err
	}
	return b.note(records)
}

func (b *busyLog) note(records []byte) error {
	h, err := batch.ParseHeader(records)
	b.want[h.BaseOffset] = h
	b.sent[h] = true
	return err
}

// write appends batches of all kinds. Each has its own producer, because a truncation would rewind sequence numbers.
func (b *busyLog) write(n int) error {
	for range n {
		i := b.count.Add(1)
		p := produce{n: 1 + int(i%3), size: 20 + int(i*37%150), ts: testNow + i, step: 1, pid: 1000 + i}
		p.producer, p.txn = i%5 > 1, i%5 > 2
		if err := b.put(p.batch(), OriginClient); err != nil {
			return err
		}
		if !p.txn || i%20 == 13 {
			continue
		}
		kind := batch.ControlAbort
		if i%5 == 4 {
			kind = batch.ControlCommit
		}
		if err := b.put(batch.EndTxnMarker(p.ts, p.pid, 0, kind, 1), OriginCoordinator); err != nil {
			return err
		}
	}
	return nil
}

// replicate appends batches as a follower, with gaps between their offsets.
func (b *busyLog) replicate(n int) error {
	for range n {
		i := b.count.Add(1)
		records := leaderBatch(b.l.LogEndOffset()+int64(b.r.IntN(3)*b.r.IntN(4)), b.epoch,
			produce{size: 30, n: 1 + int(i%3), ts: testNow + i})
		if _, err := b.l.AppendAsFollower(testNow, records); err != nil {
			return err
		}
		if err := b.note(records); err != nil {
			return err
		}
	}
	return nil
}

func (b *busyLog) forgetCut() {
	for offset, h := range b.want {
		if h.LastOffset() >= b.l.LogEndOffset() {
			delete(b.want, offset)
		}
	}
}

// cut truncates or resets the log.
func (b *busyLog) cut(how func() error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.forgetCut()
	return how()
}

func (b *busyLog) retain(now int64, change func(*LogConfig)) error {
	cfg := b.l.Config()
	change(&cfg)
	b.l.SetConfig(cfg)
	_, err := b.l.ApplyRetention(now, b.l.HighWatermark())
	return err
}

func (b *busyLog) read() error {
	for at := b.l.LogStartOffset(); at < b.l.LogEndOffset(); {
		r, err := b.l.Read(at, b.l.LogEndOffset(), 700, true)
		if err != nil {
			return ignoreRange(err)
		}
		r.Release()
		if r.Next <= at {
			return nil // the log was truncated to this offset
		}
		at = r.Next
	}
	return nil
}

// closeFiles closes all files that aren't in use.
func (b *busyLog) closeFiles() {
	cache := b.l.dataDir.Load().files
	cache.mu.Lock()
	defer cache.mu.Unlock()
	for range 2 {
		cache.evict(1, 200, true)
	}
}

func (b *busyLog) startMove() error {
	to := "/b"
	if path.Dir(b.l.Dir()) == to {
		to = "/a"
	}
	return b.m.Move(testTP, to)
}

func (b *busyLog) workOnMoves(steps int, stepBytes int64) error {
	for range steps {
		for _, mv := range b.m.Moves() {
			if _, _, _, err := mv.Step(stepBytes); err != nil {
				return err
			}
		}
	}
	return nil
}

// busyOps are the operations of which each pair runs at the same time.
var busyOps = []struct {
	name string
	do   func(b *busyLog) error
}{
	{"write", func(b *busyLog) error { return b.write(12) }},
	{"sync", func(b *busyLog) error { return b.l.Sync() }},
	{"checkpoint", func(b *busyLog) error { return b.m.Checkpoint() }},
	{"retain by size", func(b *busyLog) error {
		return b.retain(testNow,
			func(c *LogConfig) { c.RetentionBytes = 2500 })
	}},
	{"retain nothing", func(b *busyLog) error {
		return b.retain(testNow+1e9,
			func(c *LogConfig) { c.RetentionMillis = 0 })
	}},
	{"drop early", func(b *busyLog) error {
		if _, err := b.l.RollActive(testNow, 1); err != nil {
			return err
		}
		_, _, err := b.l.DropOldest(testNow, b.l.HighWatermark(), 2)
		return err
	}},
	{"delete records", func(b *busyLog) error {
		return ignoreRange(b.l.AdvanceLogStart(min(b.l.LogStartOffset()+25, b.l.LogEndOffset())))
	}},
	{"remove deleted", func(b *busyLog) error { return b.m.RemoveDeleted(testNow * 2) }},
	{"truncate", func(b *busyLog) error {
		return b.cut(func() error { return b.l.TruncateTo(max(b.l.LogEndOffset()-30, b.l.LogStartOffset())) })
	}},
	{"reset", func(b *busyLog) error {
		return b.cut(func() error {
			clear(b.want)
			return b.l.Reset(b.l.LogStartOffset() + 20)
		})
	}},
	{"read", func(b *busyLog) error { return b.read() }},
	{"read with no file open", func(b *busyLog) error {
		b.closeFiles()
		return b.read()
	}},
	{"look for times", func(b *busyLog) error {
		if _, err := b.l.OffsetForTimestamp(testNow+50, b.l.LogEndOffset()); err != nil {
			return err
		}
		_, err := b.l.MaxTimestamp(b.l.LogEndOffset())
		return err
	}},
	{"look for aborted transactions", func(b *busyLog) error {
		_, err := b.l.AbortedTxns(b.l.LogStartOffset(), b.l.LogEndOffset())
		return ignoreRange(err)
	}},
	{"snapshot", func(b *busyLog) error { return errors.Join(b.l.Snapshot(), b.l.SnapshotUnsynced(1)) }},
	{"move", func(b *busyLog) error { return errors.Join(b.startMove(), b.workOnMoves(20, 1<<20)) }},
	{"move a little", func(b *busyLog) error { return errors.Join(b.startMove(), b.workOnMoves(1, 900)) }},
	{"delete", func(b *busyLog) error {
		b.removed.Store(true)
		return b.m.Delete(testTP)
	}},
	{"compact", func(b *busyLog) error {
		b.compacted.Store(true)
		b.l.SetHighWatermark(b.l.LogEndOffset())
		_, err := b.l.Clean(CleanRequest{NowMillis: testNow, Keys: NewOffsetMap(1<<20, 0.9)})
		if errors.Is(err, ErrCleaningAborted) {
			return nil
		}
		return err
	}},
}

// busyOp returns the operation of busyOps that has the given name.
func busyOp(name string) func(*busyLog) error {
	for _, op := range busyOps {
		if op.name == name {
			return op.do
		}
	}
	panic("no operation is named " + name)
}

func (b *busyLog) checkDirs() {
	b.t.Helper()
	expect.RequireNoError(b.t, "state of the data directories", errors.Join(b.m.Errors()...))
}

// check compares the log with its expected contents.
func (b *busyLog) check() {
	b.t.Helper()
	b.checkDirs()
	if b.compacted.Load() {
		return
	}
	var want []batch.Header
	for _, h := range b.want {
		if h.LastOffset() >= b.l.LogStartOffset() {
			want = append(want, h)
		}
	}
	slices.SortFunc(want, func(x, y batch.Header) int { return int(x.BaseOffset - y.BaseOffset) })
	wantBatches(b.t, "batches in the log", readAll(b.t, b.l, 900), want)
}

// Any two operations may run at the same time, with the second one starting at any moment of the first. The log must
// then have the expected contents, also after a restart, and no data directory may be considered failed.
//
// Each pair is tried at one random moment, which depends on -seed. Retention and moves rename files before the log's
// view changes: for these, the second operation is tried at each moment at which a directory is synced.
func TestBusyLog_any_two_operations_may_run_concurrently(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.First(), 1))
	for _, first := range busyOps {
		for _, second := range busyOps {
			n, prepared := 1+r.IntN(1+r.IntN(60)), r.IntN(4)
			t.Run(first.name+", "+second.name, func(t *testing.T) {
				t.Parallel()
				twoAtOnce(t, first.do, second.do, prepared, nth(n, ""))
				if first.name != "retain by size" && first.name != "move" {
					return
				}
				for n := 1; twoAtOnce(t, first.do, second.do, prepared, nth(n, "sync folder")); n++ {
				}
			})
		}
	}
}

// nth returns a function that reports true for the n-th operation whose name begins with kind.
func nth(n int, kind string) func(op string) bool {
	return func(op string) bool {
		if strings.HasPrefix(op, kind) {
			n--
		}
		return n == 0
	}
}

// twoAtOnce runs second during first, at the moment for which now returns true, and checks the log. It returns false
// if there was no such moment.
func twoAtOnce(t *testing.T, first, second func(*busyLog) error, prepared int, now func(op string) bool) bool {
	t.Helper()
	b := newBusyLog(t, 0)
	testkit.Check(t, b.write(40))
	b.l.SetHighWatermark(b.l.LogEndOffset())
	for i, prepare := range []func() error{b.l.Sync, b.m.Checkpoint} {
		if prepared>>i&1 != 0 {
			testkit.Check(t, prepare())
		}
	}
	b.closeFiles()

	op, err := b.during(first, second, now)
	t.Logf("the second operation started before %q", op)
	closedByDeletion := b.removed.Load() && errors.Is(err, ErrClosed)
	if !closedByDeletion {
		expect.RequireNoError(t, "the two operations", err)
	}
	b.checkDirs()
	if b.removed.Load() {
		return op != ""
	}
	b.check()

	testkit.Check(t, errors.Join(b.workOnMoves(50, 1<<20), b.write(1), b.l.Sync()))
	expect.RequireEqual(t, "the log is still moving after 50 steps", b.l.Moving(), false)
	b.check()

	want := state(t, b.l)
	disks := []*vfs.Mem{b.mem.Clone().Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced}),
		b.mem.Clone().Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll}), b.mem}
	testkit.Check(t, b.m.Close())
	for i, disk := range disks {
		b.start(disk)
		wantState(t, "after "+[]string{"a loss of power", "a kill", "a clean shutdown"}[i], b.l, want)
	}
	return op != ""
}
