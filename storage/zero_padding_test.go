package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func paddingConfig() LogConfig {
	cfg := testConfig()
	cfg.SegmentBytes = 1 << 20
	return cfg
}

// syncEach appends n small batches and syncs after each.
func syncEach(l *Log, n int, synced func(h batch.Header)) error {
	for range n {
		b := produce{size: 100}.batch()
		if _, err := appendAsLeader(l, testNow, 0, OriginClient, b); err != nil {
			return err
		}
		if err := l.Sync(); err != nil {
			return err
		}
		h, err := batch.ParseHeader(b)
		if err != nil {
			return err
		}
		synced(h)
	}
	return nil
}

// paddingBytes returns by how many bytes the active segment's file is longer than its batches.
func paddingBytes(t *testing.T, l *Log) int64 {
	t.Helper()
	s := l.view.Load().active()
	info, err := l.fs.Stat(s.path(suffixLog))
	testkit.Check(t, err)
	return info.Size() - s.size.Load()
}

func TestZeroPadding_only_frequently_synced_logs_are_padded(t *testing.T) {
	l := openTest(t, testDirFS(t), paddingConfig(), OpenOptions{})
	ignore := func(batch.Header) {}
	for range 3 * frequentSyncCount {
		mustAppend(t, l, produce{})
	}
	testkit.Check(t, syncEach(l, frequentSyncCount/2, ignore))
	if n := paddingBytes(t, l); n != 0 {
		t.Fatal(n, "zeros in a log that is seldom synced")
	}
	testkit.Check(t, syncEach(l, 2*frequentSyncCount, ignore))
	if n := paddingBytes(t, l); n <= 0 || n > maxZeroPadding {
		t.Fatal(n, "zeros in a log that is often synced")
	}
	if l.DiskBytes() >= paddingStep {
		t.Error("zeros count as data")
	}
	if _, err := l.RollActive(testNow, 0); err != nil {
		t.Fatal(err)
	}
	first := l.view.Load().segments[0]
	if info, err := l.fs.Stat(first.path(suffixLog)); err != nil || info.Size() != first.size.Load() {
		t.Fatal("a closed segment has zeros:", info.Size(), first.size.Load(), err)
	}
	testkit.Check(t, syncEach(l, 2*frequentSyncCount, ignore))
	want := state(t, l)

	var said strings.Builder
	logger := slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelWarn}))
	crashed := openTest(t, l.fs.(*vfs.Mem).Clone(), paddingConfig(), OpenOptions{RecoveryPoint: 3, Logger: logger})
	if got := state(t, crashed); got != want || paddingBytes(t, crashed) != 0 || said.Len() > 0 {
		t.Fatal("after a crash:", diffLines(got, want), paddingBytes(t, crashed), said.String())
	}
	testkit.Check(t, l.Close(testNow))
	if n := paddingBytes(t, l); n != 0 {
		t.Fatal(n, "zeros after a clean stop")
	}
	l = reopenClean(t, l)
	if got := state(t, l); got != want {
		t.Fatal("after a clean stop:", diffLines(got, want))
	}
}

func TestZeroPadding_records_are_written_without_space_for_padding(t *testing.T) {
	fsys := testDirFS(t).(*vfs.Mem)
	l := openTest(t, fsys, paddingConfig(), OpenOptions{})
	rejected := 0
	fsys.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && op.Len >= paddingStep/2 {
			rejected++
			return &vfs.PartialWrite{N: 5000, Err: vfs.ErrBudget}
		}
		return nil
	})
	if err := syncEach(l, 3*frequentSyncCount, func(batch.Header) {}); err != nil || rejected != 1 ||
		paddingBytes(t, l) != 0 {
		t.Fatal(err, rejected, paddingBytes(t, l))
	}
}

func TestZeroPadding_a_roll_without_space_to_sync_is_retried(t *testing.T) {
	fsys := testDirFS(t).(*vfs.Mem)
	l := openTest(t, fsys, paddingConfig(), OpenOptions{})
	testkit.Check(t, syncEach(l, frequentSyncCount+6, func(batch.Header) {}))
	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpSync }, syscall.ENOSPC))
	if _, err := l.RollActive(testNow, 0); !errors.Is(err, ErrNoSpace) || l.Err() != nil {
		t.Fatalf("%v; stopped: %v", err, l.Err())
	}
	fsys.SetFault(nil)
	later := testNow + unsyncedRetryMillis
	if _, err := appendAsLeader(l, later, 0, OriginClient, produce{}.batch()); err != nil {
		t.Fatal(err)
	}
	if _, err := l.RollActive(later, 0); err != nil || len(segmentsOf(l)) != 2 {
		t.Fatal(err, segmentsOf(l))
	}
	first := l.view.Load().segments[0]
	if info, err := fsys.Stat(first.path(suffixLog)); err != nil || info.Size() != first.size.Load() {
		t.Fatal("a closed segment has zeros:", info.Size(), first.size.Load(), err)
	}
}

func TestZeroPadding_an_external_reader_finds_concurrently_appended_batches(t *testing.T) {
	l := openTest(t, testDirFS(t), paddingConfig(), OpenOptions{})
	write := func(n int) {
		t.Helper()
		testkit.Check(t, syncEach(l, n, func(batch.Header) {}))
	}
	write(frequentSyncCount + 6)
	f, err := l.fs.Open(l.view.Load().active().path(suffixLog), os.O_RDONLY)
	testkit.Check(t, err)
	defer f.Close()
	size, err := f.Size()
	testkit.Check(t, err)
	b := NewBatches(f, 0, size)
	defer b.Close()
	for range frequentSyncCount + 6 {
		if !b.Next() {
			t.Fatal(b.Err())
		}
	}
	write(1)
	if !b.Next() {
		t.Error("a new batch is missing:", b.Err())
	}
	if b.Next() || !errors.Is(b.Err(), ErrZeroedBatch) {
		t.Error("behind the last batch:", b.Err())
	}
	for range 2 {
		if ahead, err := EndsWithZeroPadding(f, b.Position(), size); !ahead || err != nil {
			t.Error("the log's end is taken for damage:", err)
		}
		write(2)
	}
}

// After a crash at any operation of a log with zeros, everything that was synced is there, and nothing else.
func TestCrash_with_zero_padding(t *testing.T) {
	script := func(fsys *vfs.Mem, h *history) error {
		m, err := openCrashManager(fsys)
		if err != nil {
			return err
		}
		l, err := m.Open(testTP, testID, paddingConfig())
		if err != nil {
			return err
		}
		synced := func(b batch.Header) { h.sent, h.durable = append(h.sent, b), len(h.sent)+1 }
		if err := syncEach(l, frequentSyncCount+6, synced); err != nil {
			return err
		}
		if err := m.Checkpoint(); err != nil {
			return err
		}
		if _, err := l.RollActive(testNow, 0); err != nil {
			return err
		}
		if err := syncEach(l, frequentSyncCount+6, synced); err != nil {
			return err
		}
		return m.Close()
	}
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	testkit.Check(t, script(fsys, &history{}))
	crashAtEach(t, fsys.Ops(), func(fsys *vfs.Mem) (func(*testing.T, *vfs.Mem), error) {
		var h history
		err := script(fsys, &h)
		return func(t *testing.T, left *vfs.Mem) {
			m, l := openCrashLog(t, left, paddingConfig())
			got := readAll(t, l, 400)
			n := min(len(got), len(h.sent)) // the last batch may be there without its sync
			if n < h.durable || len(got) > n+1 || fmt.Sprint(got[:n]) != fmt.Sprint(h.sent[:n]) {
				t.Fatalf("%d batches of %d durable ones: %s", len(got), h.durable, diffLines(lines(got), lines(h.sent)))
			}
			mustAppend(t, l, produce{})
			testkit.Check(t, m.Close())
		}, err
	})
}
