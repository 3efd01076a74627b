package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
		expect.Equal(t, fmt.Sprintf("log start offset and active segment after %+v", step), after,
			[2]int64{step.start, step.active})
		expect.RequireEqual(t, fmt.Sprintf("OutlivedLocal before %+v", step), due, after != before)
	}

	for _, restart := range []struct {
		when   string
		reopen func(testing.TB, *Log) *Log
	}{{"after a crash", reopenCrashed}, {"after a clean restart", reopenClean}} {
		l = restart.reopen(t, l)
		expect.Equal(t, "end of the remote epoch 1 "+restart.when, l.EndOffsetForEpoch(1), EpochEnd{Epoch: 1, EndOffset: 4})
		expect.Equal(t, "leader epoch of the remote offset 0 "+restart.when, l.EpochOf(0), 0)
	}

	l.ForgetEpochsBefore(3)
	expect.Equal(t, "leader epoch below the new log start offset", l.EpochOf(2), -1)
	expect.Equal(t, "leader epoch at the new log start offset", l.EpochOf(3), 1)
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
		expect.Equal(t, fmt.Sprintf("base offset of the active segment with local.retention.bytes %d", limit),
			l.SegmentBaseOf(3), want)
	}
}

// KAFKA-20609: one record with a timestamp in the future kept all later segments on disk.
func TestRetainLocal_ignores_a_timestamp_in_the_future(t *testing.T) {
	const created = testNow - 1_000_000
	cfg := testConfig()
	cfg.Tiering = TieringConfig{Enabled: true, LocalRetentionMillis: 1000, LocalRetentionBytes: -1}
	l := openTest(t, testDirFS(t), cfg, OpenOptions{})
	testkit.Must(appendAsLeader(l, created, 0, OriginClient, produce{size: 100}.batch()))
	testkit.Must(l.RollActive(created, 0))
	for age, want := range []int{999: 0, 1000: 1} {
		expect.RequireEqual(t, fmt.Sprintf("segments deleted %d ms after the last write", age),
			testkit.Must(l.RetainLocal(created+int64(age), 1, 1)), want)
	}
}

func TestSegmentsFrom_counts_only_the_rest_of_the_first_segment(t *testing.T) {
	l := tieredLog(t, TieringConfig{})
	batch := l.Size() / 8
	want := []SegmentInfo{{5, 6, batch, testNow, false}, {6, 8, 2 * batch, testNow, true}}
	expect.Equal(t, "segments from offset 5", testkit.Must(l.SegmentsFrom(5)), want)
}

func TestStateAt_rebuilds_missing_and_corrupt_snapshots(t *testing.T) {
	l := tieredLog(t, TieringConfig{})
	want := testkit.Must(l.StateAt(6))
	form := released.Form(t, "resume-state.bin", want.Encode())
	released.Same(t, "the state", testkit.Must(DecodeResumeState(form)), want)
	for n := range form {
		if s, err := DecodeResumeState(form[:n]); err == nil && s.Producers != nil {
			t.Errorf("decoding the first %d of %d bytes: got a state with producers, want an error or none", n, len(form))
		}
	}

	testkit.Check(t, l.fs.Remove(l.dir+"/"+offsetFile(4, suffixSnapshot)))
	testkit.Check(t, vfs.WriteFile(l.fs, l.dir+"/"+offsetFile(6, suffixSnapshot), []byte("corrupt"), false))
	expect.Equal(t, "encoded form of the rebuilt state", testkit.Must(l.StateAt(6)).Encode(), form)

	_, err := l.StateAt(5)
	expect.ErrorIs(t, "StateAt within a segment", err, ErrOffsetOutOfRange)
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
			when := fmt.Sprintf("after a crash at operation %d with seed %d", n, seed)
			if done {
				expect.RequireEqual(t, "leader epoch of offset 5 "+when, l.EpochOf(5), 2)
			}
			if hasEpochs := l.EpochOf(5) == 2; hasEpochs {
				expect.RequireEqual(t, "producers of a log with the epochs "+when, len(l.Producers()), 3)
			}
		}
	}
}

func TestTruncateTo_the_start_of_a_tiered_log_keeps_the_state_there(t *testing.T) {
	l := tieredLog(t, TieringConfig{LocalRetentionMillis: -1, LocalRetentionBytes: 1})
	testkit.Must(l.RetainLocal(testNow, 8, 6))
	testkit.Check(t, l.TruncateTo(6))

	l = reopenCrashed(t, l)
	expect.Equal(t, "log end offset", l.LogEndOffset(), 6)
	expect.Equal(t, "latest leader epoch", l.LatestEpoch(), 2)
	expect.Equal(t, "producers", len(l.Producers()), 3)
}

func TestRetainLocal_keeps_a_segment_until_the_producer_state_is_rebuilt(t *testing.T) {
	l := tieredLog(t, TieringConfig{LocalRetentionMillis: 1000, LocalRetentionBytes: -1})
	l.segments.current().segments[0].markStaleState()
	expect.Equal(t, "segments deleted while the producer state is stale", testkit.Must(l.RetainLocal(testNow+1000, 8, 3)),
		0)
	testkit.Check(t, l.Repair(RepairRequest{NowMillis: testNow}))
	expect.Equal(t, "segments deleted after the rebuild", testkit.Must(l.RetainLocal(testNow+1000, 8, 3)), 1)
}
