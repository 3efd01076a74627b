package storage

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	paddedSegmentMillis = 1800_000
	// These are ages of a segment: before any early drop, after all of them, and after segment.ms.
	longBeforeRoll, shortlyBeforeRoll, afterRoll = paddedSegmentMillis - 2*dropLeadMillis,
		paddedSegmentMillis - dropLeadMillis, paddedSegmentMillis + 1
)

func agingPaddingConfig() LogConfig {
	cfg := paddingConfig()
	cfg.SegmentMillis = paddedSegmentMillis
	return cfg
}

// appendAtAge appends a batch whose timestamp is later than testNow by the given time.
func appendAtAge(l *Log, ageMillis int64) (batch.Header, error) {
	b := produce{size: 100, ts: testNow + ageMillis}.batch()
	if _, err := appendAsLeader(l, testNow, 0, OriginClient, b); err != nil {
		return batch.Header{}, err
	}
	return batch.ParseHeader(b)
}

// paddedLog returns a log with padding, whose first batch has the timestamp testNow.
func paddedLog(t *testing.T) (*Log, *vfs.Mem) {
	t.Helper()
	fsys := testDirFS(t).(*vfs.Mem)
	return paddedLogOn(t, fsys), fsys
}

func paddedLogOn(t *testing.T, fsys vfs.FS) *Log {
	t.Helper()
	l := openTest(t, fsys, agingPaddingConfig(), OpenOptions{})
	testkit.Must(appendAtAge(l, 0))
	testkit.Check(t, syncEach(l, frequentSyncCount+2, func(batch.Header) {}))
	expect.RequireEqual(t, "whether the log is padded", paddingBytes(t, l) > 0, true)
	return l
}

// syncsOfRoll rolls the log by age, and returns how often that has synced the old segment.
func syncsOfRoll(t *testing.T, l *Log, fsys *vfs.Mem) (syncs int) {
	t.Helper()
	fsys.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpSync && strings.HasSuffix(op.Name, suffixLog) {
			syncs++
		}
		return nil
	})
	defer fsys.SetFault(nil)
	testkit.Must(appendAtAge(l, afterRoll))
	expect.RequireEqual(t, "segments after segment.ms", len(segmentsOf(l)), 2)
	wantNoPaddingInFirstSegment(t, l)
	return syncs
}

func TestZeroPadding_a_roll_needs_no_sync_once_the_drop_is_durable(t *testing.T) {
	appendAndSync := func(l *Log, ageMillis int64) {
		testkit.Must(appendAtAge(l, ageMillis))
		testkit.Check(t, l.Sync())
	}
	for name, c := range map[string]struct {
		before func(l *Log)
		padded bool
		syncs  int
	}{
		"no append near segment.ms": {func(l *Log) { appendAndSync(l, longBeforeRoll) }, true, 1},
		"a drop without a sync":     {func(l *Log) { testkit.Must(appendAtAge(l, shortlyBeforeRoll)) }, false, 1},
		"a drop and a sync":         {func(l *Log) { appendAndSync(l, shortlyBeforeRoll) }, false, 0},
		"earlier timestamps after the drop": {func(l *Log) {
			appendAndSync(l, shortlyBeforeRoll)
			appendAndSync(l, 0)
		}, false, 0},
		"a short pause": {func(l *Log) { testkit.Check(t, l.DropIdlePadding(testNow+frequentSyncMillis-1)) }, true, 1},
		"a long pause":  {func(l *Log) { testkit.Check(t, l.DropIdlePadding(testNow+frequentSyncMillis)) }, false, 0},
		"frequent syncs after a long pause": {func(l *Log) {
			testkit.Check(t, l.DropIdlePadding(testNow+frequentSyncMillis))
			appendAndSync(l, 0)
		}, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			l, fsys := paddedLog(t)
			c.before(l)
			expect.Equal(t, "whether the segment has padding", paddingBytes(t, l) > 0, c.padded)
			expect.Equal(t, "syncs of the roll", syncsOfRoll(t, l, fsys), c.syncs)
		})
	}
}

func TestZeroPadding_a_sync_that_began_before_the_drop_does_not_cover_it(t *testing.T) {
	fsys := testDirFS(t).(*vfs.Mem)
	intercepted := &interceptedFS{FS: fsys}
	l := paddedLogOn(t, intercepted)
	testkit.Must(appendAtAge(l, 0))
	intercepted.hold(t, "sync", suffixLog, func() { testkit.Must(appendAtAge(l, shortlyBeforeRoll)) })
	testkit.Check(t, l.Sync())

	expect.Equal(t, "bytes of padding", paddingBytes(t, l), 0)
	expect.Equal(t, "syncs of the roll", syncsOfRoll(t, l, fsys), 1)
}

func TestCrash_around_the_early_drop_leaves_exactly_the_synced_batches(t *testing.T) {
	for _, syncsDrop := range []bool{true, false} {
		var padded int64 // the operations until the log is padded
		script := func(fsys *vfs.Mem, h *history) error {
			m, err := openCrashManager(fsys)
			if err != nil {
				return err
			}
			l, err := m.Open(testTP, testID, agingPaddingConfig())
			if err != nil {
				return err
			}
			ages := append(make([]int64, frequentSyncCount+2), shortlyBeforeRoll, afterRoll, afterRoll)
			for _, age := range ages {
				b, err := appendAtAge(l, age)
				if err != nil {
					return err
				}
				h.sent = append(h.sent, b)
				if age == shortlyBeforeRoll && !syncsDrop {
					continue
				}
				if err := l.Sync(); err != nil {
					return err
				}
				h.durable = len(h.sent)
				if age == 0 {
					padded = fsys.Ops()
				}
			}
			return nil
		}
		whole := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		testkit.Check(t, script(whole, &history{}))

		for n, last := padded+1, whole.Ops(); n <= last; n++ {
			for seed := range uint64(12) {
				var h history
				fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true, Fault: vfs.CrashAt(n)})
				expect.RequireErrorIs(t, "the script", script(fsys, &h), vfs.ErrCrashed)
				left := fsys.Crash(vfs.CrashOptions{Unsynced: vfs.Survival(seed % 4), Tear: seed >= 4, Seed: seed})

				what := fmt.Sprintf("after a power loss at operation %d, seed %d, synced drop %t", n, seed, syncsDrop)
				m, l := openCrashLog(t, left, agingPaddingConfig())
				got := readAll(t, l, 400)
				expect.RequireEqual(t, "whether all synced batches are there "+what, len(got) >= h.durable, true)
				common := min(len(got), len(h.sent))
				wantBatches(t, "batches "+what, got[:common], h.sent[:common])
				expect.Equal(t, "whether the log is damaged "+what, len(l.Integrity().Damaged()) > 0, false)
				testkit.Check(t, m.Close())
			}
		}
	}
}

// Within the padding, a write changes no file size, so nothing orders its pages.
func TestZeroPadding_a_later_page_without_the_earlier_one_is_truncated(t *testing.T) {
	for name, sizes := range map[string][]int{"one batch": {3 * diskPage}, "many": {3000, 3000, 3000, 3000}} {
		for lost := range int64(2) {
			l, fsys := paddedLog(t)
			want, s := state(t, l), l.segments.current().active()
			durableEnd, start := l.DurableEndOffset(), s.size.Load()
			for _, size := range sizes {
				mustAppend(t, l, produce{size: size})
			}

			left := fsys.Clone()
			f := testkit.Must(left.Open(s.path(suffixLog), os.O_RDWR))
			page := (start/diskPage + lost) * diskPage
			from := max(start, page)
			testkit.Must(f.WriteAt(zeros[:page+diskPage-from], from))
			testkit.Check(t, f.Close())

			what := fmt.Sprintf(" with %s that lost page %d", name, lost)
			recovered := openTest(t, left, agingPaddingConfig(),
				OpenOptions{RecoveryPoint: durableEnd, Logger: slog.New(slog.DiscardHandler)})
			expect.Equal(t, "whether the log is damaged"+what, len(recovered.Integrity().Damaged()) > 0, false)
			expect.Equal(t, "bytes behind the last batch"+what, paddingBytes(t, recovered), 0)
			if end := recovered.segments.current().size; end < start || end > from {
				t.Errorf("the size%s: got %d, want %d to %d", what, end, start, from)
			}
			if lost == 0 {
				wantState(t, "the log"+what, recovered, want)
			}
			mustAppend(t, recovered, produce{})
		}
	}
}
