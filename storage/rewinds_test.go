package storage

import (
	"fmt"
	"math"
	"path"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestRewinds_CommonEnd_is_the_lowest_offset_that_only_one_history_has_removed(t *testing.T) {
	var none Rewinds
	first := none.With(1, 50)
	for name, c := range map[string]struct {
		a, b Rewinds
		want int64
	}{
		"no rewinds":               {none, none, math.MaxInt64},
		"the same":                 {first, first, math.MaxInt64},
		"one missed":               {first, first.With(1, 80), 80},
		"two missed":               {none, first.With(2, 80), 50},
		"a later one that is less": {first, first.With(2, 30), 30},
		"the same offset again":    {first, first.With(1, 50), 50},
		"an initial copy":          {none, none.WithCopy(1, 0, 5).WithCopy(2, 0, 6), math.MaxInt64},
		"two initial copies":       {none.WithCopy(1, 0, 5), none.WithCopy(2, 0, 6), 0},
		"a second copy":            {none, none.With(1, 0).WithCopy(1, 0, 5), 0},
		"two leaders":              {first.With(2, 60), first.With(3, 70), 60},
	} {
		expect.Equal(t, name, []int64{c.a.CommonEnd(c.b), c.b.CommonEnd(c.a)}, []int64{c.want, c.want})
	}
}

func TestRewinds_beyond_the_limit_cost_only_a_replica_that_has_missed_as_many(t *testing.T) {
	histories := []Rewinds{nil}
	for i := range int64(maxRewinds + 2) {
		histories = append(histories, histories[i].With(1, 10*(i+1)))
	}
	latest := histories[maxRewinds+2]
	expect.Equal(t, "length", len(latest), maxRewinds)
	expect.Equal(t, "common end with the previous history", latest.CommonEnd(histories[maxRewinds+1]), 10*(maxRewinds+2))
	expect.Equal(t, "common end with the first history", latest.CommonEnd(histories[1]), 10)
}

func TestReleased_a_list_of_rewinds_keeps_its_form(t *testing.T) {
	state := &rewindState{history: Rewinds{}.WithCopy(3, 7, testNow).With(4, 90), cut: Cut{Offset: 5, All: true}}
	read, err := decodeRewindState(released.Form(t, "mirror-rewinds.bin", state.encode()))
	expect.RequireNoError(t, "decoding", err)
	expect.Equal(t, "history", read.history, state.history)
	expect.Equal(t, "cut", read.cut, state.cut)
}

func FuzzDecodeRewinds(f *testing.F) {
	f.Add(Rewinds{}.With(3, 7).Encode())
	f.Add((&rewindState{history: Rewinds{}.With(3, 7)}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decodeRewindState(b) // it must not panic
		if history, err := DecodeRewinds(b); err == nil {
			expect.Equal(t, "decoded again", testkit.Must(DecodeRewinds(history.Encode())), history)
		}
	})
}

// logToRewind returns a durable log with the offsets 0 to 9.
func logToRewind(t *testing.T) (*vfs.Mem, DataDirs, *Log) {
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	m, l := openCrashLog(t, fsys, testConfig())
	for range 10 {
		mustAppend(t, l, produce{})
	}
	testkit.Check(t, l.Sync())
	return fsys, m, l
}

func TestRewind_cuts_the_log_and_changes_its_history_together_despite_a_power_failure(t *testing.T) {
	for _, cut := range []Cut{{Offset: 4}, {All: true}} {
		history := Rewinds{}.With(1, cut.Offset)
		for op, completed := int64(1), false; !completed; op++ {
			fsys, _, l := logToRewind(t)
			fsys.SetFault(vfs.CrashAt(fsys.Ops() + op))
			completed = l.Rewind(history, cut) == nil

			_, l = openCrashLog(t, fsys.Crash(vfs.CrashOptions{}), testConfig())
			testkit.Check(t, l.FinishRewind())
			want := int64(10)
			if completed || len(l.Rewinds()) > 0 {
				want = cut.Offset
				expect.Equal(t, "history", l.Rewinds(), history)
			}
			expect.Equal(t, fmt.Sprintf("log end offset after a crash in operation %d of %+v", op, cut), l.LogEndOffset(), want)
		}
	}
}

func TestRewind_is_not_repeated_at_the_next_start(t *testing.T) {
	fsys, m, l := logToRewind(t)
	testkit.Check(t, l.Rewind(Rewinds{}.With(1, 4), Cut{Offset: 4}))
	mustAppend(t, l, produce{})
	testkit.Check(t, m.Close())

	_, l = openCrashLog(t, fsys, testConfig())
	testkit.Check(t, l.FinishRewind())
	wantOffsets(t, "after a restart", l, 0, 5)
}

func TestRewind_changes_nothing_on_a_full_disk(t *testing.T) {
	fsys, _, l := logToRewind(t)
	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite }, syscall.ENOSPC))
	expect.ErrorIs(t, "Rewind", l.Rewind(Rewinds{}.With(1, 4), Cut{Offset: 4}), ErrNoSpace)
	wantOffsets(t, "after the error", l, 0, 10)
	expect.Equal(t, "rewinds", len(l.Rewinds()), 0)

	fsys.SetFault(nil)
	expect.RequireNoError(t, "Rewind with space", l.Rewind(Rewinds{}.With(1, 4), Cut{Offset: 4}))
}

func TestRewinds_that_are_corrupt_do_not_keep_the_log_from_opening(t *testing.T) {
	fsys, m, l := logToRewind(t)
	testkit.Check(t, l.Rewind(Rewinds{}.With(1, 4), Cut{Offset: 4}))
	testkit.Check(t, m.Close())
	testkit.Check(t, vfs.WriteFile(fsys, path.Join(l.Dir(), rewindsFile), []byte("something else"), true))

	_, l = openCrashLog(t, fsys, testConfig())
	wantOffsets(t, "after a restart", l, 0, 4)
	expect.Equal(t, "rewinds", len(l.Rewinds()), 0)
}

func TestRewinds_move_to_another_data_directory_with_the_log(t *testing.T) {
	fsys, history := newMem(t, vfs.MemOptions{TrackSync: true}), Rewinds{}.With(1, 1)
	m := openTwoDirs(t, fsys)
	l := openIn(t, m, testConfig())
	mustAppend(t, l, produce{})
	testkit.Check(t, l.Rewind(history, Cut{Offset: 1}))
	moveTo(t, m, testTP, map[string]string{"/a": "/b", "/b": "/a"}[path.Dir(l.Dir())], 1<<20, nil)
	testkit.Check(t, m.Close())

	expect.Equal(t, "history after a restart", openIn(t, openTwoDirs(t, fsys), testConfig()).Rewinds(), history)
}

func TestCompactedFor_an_offset_only_if_compaction_may_have_passed_it(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.put(kv{"a", "1"})
	l.put(kv{"a", "2"})
	l.newSegment()
	l.put(kv{"a", "3"})
	l.put(kv{"a", "4"})
	atEach := func() []bool { return []bool{l.CompactedFor(1), l.CompactedFor(2), l.CompactedFor(4)} }
	expect.Equal(t, "before a compaction", atEach(), []bool{false, false, false})
	l.compact()
	expect.Equal(t, "after a compaction up to offset 2", atEach(), []bool{true, false, false})

	l.reopen(true)
	expect.Equal(t, "after a restart, which may have interrupted a copy", atEach(), []bool{true, true, true})
	l.MarkCaughtUp()
	expect.Equal(t, "once it has caught up", atEach(), []bool{true, true, false})

	b := batch.NewBuilder().SetBaseOffset(6)
	b.Append(testNow, []byte("b"), []byte("1"))
	testkit.Must(l.AppendAsFollower(testNow, b.Build()))
	expect.Equal(t, "beyond the end, after it has copied a gap", l.CompactedFor(9), true)
}

func TestSuspendCompaction_aborts_a_compaction_and_prevents_the_next(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.put(kv{"a", "1"})
	l.put(kv{"a", "2"})
	l.newSegment()
	var resume func()
	request := CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1<<20, 0.9), Throttle: func(int) (bool, error) {
		if resume == nil {
			resume = l.SuspendCompaction()
		}
		return false, nil
	}}
	for _, which := range []string{"the running compaction", "the next compaction"} {
		_, err := l.Clean(request)
		expect.ErrorIs(t, which, err, ErrCleaningAborted)
	}
	resume()
	expect.Equal(t, "records that are kept after it is resumed", l.compact().RecordsKept, 1)
}

func TestClean_is_aborted_by_a_truncation_right_before_any_of_its_reads(t *testing.T) {
	for before, truncated := 1, true; truncated; before++ {
		l := openClean(t, cleanConfig())
		for range 4 {
			l.put(kv{"a", "1"})
		}
		l.newSegment()
		calls := 0
		truncated = false
		_, err := l.Clean(CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1<<20, 0.9), Throttle: func(int) (bool, error) {
			if calls++; calls == before {
				truncated = true
				return false, l.TruncateTo(1)
			}
			return false, nil
		}})
		if truncated {
			expect.ErrorIs(t, fmt.Sprint("a compaction that is truncated before operation ", before), err, ErrCleaningAborted)
		}
	}
}
