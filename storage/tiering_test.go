package storage

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// tieredLog returns a log of four segments with two batches each. Segment n has leader epoch n and producer n.
func tieredLog(t *testing.T, tiering TieringConfig) *Log {
	cfg := testConfig()
	cfg.Tiering, cfg.Tiering.Enabled = tiering, true
	l := openTest(t, testDirFS(t), cfg, OpenOptions{})
	for n := range int32(8) {
		if n%2 == 0 {
			testkit.Must(l.RollActive(testNow, 0))
		}
		testkit.Must(appendAsLeader(l, testNow, n/2, OriginClient,
			produce{producer: true, pid: int64(n / 2), seq: n % 2, size: 100}.batch()))
	}
	return l
}

func TestRetainLocal_deletes_only_what_is_copied(t *testing.T) {
	l := tieredLog(t, TieringConfig{LocalRetentionMillis: 1000, LocalRetentionBytes: -1})
	for _, step := range []struct{ age, copied, start, active int64 }{
		{999, 8, 0, 6}, {1000, 0, 0, 6}, {1000, 3, 2, 6}, {1000, 6, 6, 8}, {1000, 6, 6, 8}, {1000, 8, 8, 8},
	} {
		before := [2]int64{l.LogStartOffset(), l.SegmentBaseOf(8)}
		due := l.OutlivedLocal(testNow+step.age, 8, step.copied)
		testkit.Must(l.RetainLocal(testNow+step.age, 8, step.copied))
		after := [2]int64{l.LogStartOffset(), l.SegmentBaseOf(8)}
		if after != [2]int64{step.start, step.active} || due != (after != before) {
			t.Fatalf("%+v: the log and its active segment start at %v; due: %v", step, after, due)
		}
	}
	for _, reopen := range []func(testing.TB, *Log) *Log{reopenCrashed, reopenClean} {
		if l = reopen(t, l); l.EndOffsetForEpoch(1) != (EpochEnd{Epoch: 1, EndOffset: 4}) || l.EpochOf(0) != 0 {
			t.Errorf("the epochs of remote records are lost: %v", l.epochs.load())
		}
	}
	l.ForgetEpochsBefore(3)
	if l.EpochOf(2) != -1 || l.EpochOf(3) != 1 {
		t.Errorf("after the log start has moved: %v", l.epochs.load())
	}
}

func TestRetainLocal_rolls_an_active_segment_above_the_size_limit(t *testing.T) {
	for limit, want := range map[int64]int64{-1: 0, 100_000: 3, 2 << 20: 0} {
		cfg := testConfig()
		cfg.SegmentBytes = 1 << 30
		cfg.Tiering = TieringConfig{Enabled: true, LocalRetentionMillis: -1, LocalRetentionBytes: limit}
		l := openTest(t, testDirFS(t), cfg, OpenOptions{})
		for end := range int64(3) { // two batches exceed the limit, but not the smallest segment.bytes
			testkit.Must(appendAsLeader(l, testNow, 0, OriginClient, produce{size: 400_000}.batch()))
			testkit.Must(l.RetainLocal(testNow, end+1, 0))
		}
		if got := l.SegmentBaseOf(3); got != want {
			t.Errorf("with the limit %d, the active segment starts at %d", limit, got)
		}
	}
}

// KAFKA-20609: one record with a timestamp in the future kept all later segments on disk.
func TestRetainLocal_ignores_a_timestamp_in_the_future(t *testing.T) {
	const created = testNow - 1_000_000
	cfg := testConfig()
	cfg.Tiering = TieringConfig{Enabled: true, LocalRetentionMillis: 1000, LocalRetentionBytes: -1}
	l := openTest(t, testDirFS(t), cfg, OpenOptions{})
	testkit.Must(appendAsLeader(l, testNow, 0, OriginClient, produce{size: 100}.batch()))
	testkit.Must(l.RollActive(created, 0))
	for age, want := range []int{999: 0, 1000: 1} {
		if got := testkit.Must(l.RetainLocal(created+int64(age), 1, 1)); got != want {
			t.Fatalf("%d ms after its last write, %d segments are deleted", age, got)
		}
	}
}

func TestSegmentsFrom_counts_only_the_rest_of_the_first_segment(t *testing.T) {
	l := tieredLog(t, TieringConfig{})
	batch := l.Size() / 8
	want := []SegmentInfo{{5, 6, batch, testNow, false}, {6, 8, 2 * batch, testNow, true}}
	if got := testkit.Must(l.SegmentsFrom(5)); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
}

func TestStateAt_rebuilds_missing_and_corrupt_snapshots(t *testing.T) {
	l := tieredLog(t, TieringConfig{})
	want := testkit.Must(l.StateAt(6))
	form := released.Form(t, "resume-state.bin", want.Encode())
	released.Same(t, "the state", testkit.Must(DecodeResumeState(form)), want)
	for n := range form {
		if s, err := DecodeResumeState(form[:n]); err == nil && s.Producers != nil {
			t.Errorf("the first %d bytes are decoded", n)
		}
	}
	testkit.Check(t, l.fs.Remove(l.dir+"/"+offsetFile(4, suffixSnapshot)))
	testkit.Check(t, vfs.WriteFile(l.fs, l.dir+"/"+offsetFile(6, suffixSnapshot), []byte("corrupt"), false))
	if got := testkit.Must(l.StateAt(6)); !bytes.Equal(got.Encode(), form) {
		t.Errorf("rebuilt %+v, want %+v", got, want)
	}
	if _, err := l.StateAt(5); !errors.Is(err, ErrOffsetOutOfRange) {
		t.Errorf("inside a segment: %v", err)
	}
}

// A replica repeats an interrupted ResetTo only if its epochs are missing, so they must be the last to appear.
func TestResetTo_survives_a_power_failure_at_any_point(t *testing.T) {
	testkit.SlowInRace(t)
	state := testkit.Must(tieredLog(t, TieringConfig{}).StateAt(6))
	for n, done := int64(0), false; !done; n++ {
		cfg := testConfig()
		cfg.Tiering.Enabled = true
		fs, saved := testDirFS(t).(*vfs.Mem), &savedOffsets{}
		testkit.Check(t, fs.SyncDir("/"))
		l := openTest(t, fs, cfg, OpenOptions{Checkpointer: saved})
		fs.SetFault(vfs.CrashAt(fs.Ops() + n))
		done = l.ResetTo(6, state) == nil
		for seed := range uint64(4) {
			after := fs.Crash(vfs.CrashOptions{Unsynced: vfs.Survival(seed % 3), Seed: seed})
			l := openTest(t, after, cfg, OpenOptions{LogStart: saved.logStart})
			if hasEpochs := l.EpochOf(5) == 2; hasEpochs && len(l.Producers()) != 3 || done && !hasEpochs {
				t.Fatalf("after %d operations: epochs %v, producers %v", n, l.epochs.load(), l.Producers())
			}
		}
	}
}

func TestTruncateTo_the_start_of_a_tiered_log_keeps_the_state_there(t *testing.T) {
	l := tieredLog(t, TieringConfig{LocalRetentionMillis: -1, LocalRetentionBytes: 1})
	testkit.Must(l.RetainLocal(testNow, 8, 6))
	testkit.Check(t, l.TruncateTo(6))
	if l = reopenCrashed(t, l); l.LogEndOffset() != 6 || l.LatestEpoch() != 2 || len(l.Producers()) != 3 {
		t.Errorf("end %d, epochs %v, producers %v", l.LogEndOffset(), l.epochs.load(), l.Producers())
	}
}

func TestRetainLocal_keeps_a_segment_until_the_producer_state_is_rebuilt(t *testing.T) {
	l := tieredLog(t, TieringConfig{LocalRetentionMillis: 1000, LocalRetentionBytes: -1})
	l.view.Load().segments[0].markStaleState()
	wantEqual(t, "deleted while stale", testkit.Must(l.RetainLocal(testNow+1000, 8, 3)), 0)
	testkit.Check(t, l.Repair(RepairRequest{NowMillis: testNow}))
	wantEqual(t, "deleted after the rebuild", testkit.Must(l.RetainLocal(testNow+1000, 8, 3)), 1)
}
