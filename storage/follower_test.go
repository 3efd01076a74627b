package storage

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// leaderBatch returns a batch as a follower receives it, with the offset and epoch that the leader gave it.
func leaderBatch(offset int64, epoch int32, p produce) []byte {
	b := p.batch()
	batch.SetBaseOffset(b, offset)
	batch.SetLeaderEpoch(b, epoch)
	return b
}

// If the log start is within a batch and a truncation removes that batch, the log start must not be above the log's
// end.
func TestTruncateTo_LOG_04_removing_the_batch_with_the_log_start_leaves_an_empty_log_there(t *testing.T) {
	for name, segmentBytes := range map[string]int{"first segment": 1 << 20, "later segment": 300} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig()
			cfg.SegmentBytes = segmentBytes
			m, l := openCrashLog(t, vfs.NewMem(vfs.MemOptions{}), cfg)
			for i := range 4 {
				mustAppend(t, l, idem(1, 0, int32(i*3), 3))
			}
			l.SetHighWatermark(12)
			testkit.Check(t, l.AdvanceLogStart(7))
			r, err := l.Read(7, 12, 1<<20, true) // a reader holds the files open
			testkit.Check(t, err)
			defer r.Release()

			testkit.Check(t, l.TruncateTo(8))
			wantOffsets(t, "after the truncation", l, 7, 7)
			expect.Equal(t, "size after the truncation", l.Size(), 0)
			expect.Equal(t, "high watermark after the truncation", l.HighWatermark(), 7)

			if _, err := l.AppendAsFollower(testNow, leaderBatch(7, 5, produce{n: 2})); err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "base offsets after the next append", baseOffsets(readAll(t, l, 400)), []int64{7})
			expect.Equal(t, "end of leader epoch 5", l.EndOffsetForEpoch(5), EpochEnd{5, 9})
			testkit.Check(t, m.Close())
		})
	}
}

func TestTruncateTo_REPL_01_the_high_watermark_is_lowered(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	m, l := openCrashLog(t, fsys, testConfig())
	for range 10 {
		mustAppend(t, l, produce{})
	}
	l.SetHighWatermark(8)
	testkit.Check(t, m.Checkpoint())

	testkit.Check(t, l.TruncateTo(9))
	expect.RequireEqual(t, "high watermark after a truncation above it", l.HighWatermark(), 8)
	testkit.Check(t, l.TruncateTo(5))
	expect.RequireEqual(t, "high watermark after a truncation below it", l.HighWatermark(), 5)

	m, l = openCrashLog(t, fsys.Crash(vfs.CrashOptions{}), testConfig())
	checkpointed, ok := m.CheckpointedHighWatermark(testTP)
	expect.Equal(t, "the checkpoint has a high watermark after a crash", ok, true)
	expect.Equal(t, "checkpointed high watermark after a crash", checkpointed, 5)

	testkit.Check(t, l.Reset(3))
	expect.Equal(t, "high watermark after a reset", l.HighWatermark(), 3)
}

// If a follower truncates at a gap, the log ends with the batch before the gap, and no checkpoint has a higher
// offset.
func TestTruncateTo_REPL_01_at_a_gap_ends_the_log_before_the_gap(t *testing.T) {
	for _, c := range []struct{ start, end int64 }{{0, 5}, {30, 30}} {
		t.Run(fmt.Sprintf("log start %d", c.start), func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			m, l := openCrashLog(t, fsys, testConfig())
			for _, offset := range []int64{0, 50} {
				if _, err := l.AppendAsFollower(testNow, leaderBatch(offset, 0, produce{n: 5})); err != nil {
					t.Fatal(err)
				}
			}
			l.SetHighWatermark(55)

			testkit.Check(t, errors.Join(l.AdvanceLogStart(c.start), l.Sync(), m.Checkpoint(), l.TruncateTo(50)))
			wantOffsets(t, "after the truncation", l, c.start, c.end)
			expect.Equal(t, "high watermark after the truncation", l.HighWatermark(), c.end)
			if got := l.DurableEndOffset(); got > c.end {
				t.Errorf("durable end offset after the truncation: got %d, want at most %d", got, c.end)
			}

			if _, err := l.AppendAsFollower(testNow, leaderBatch(c.end, 1, produce{n: 30})); err != nil {
				t.Fatal(err)
			}
			m, l = openCrashLog(t, fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll}), testConfig())
			expect.Equal(t, "log start offset after a crash", l.LogStartOffset(), c.start)
			if got, _ := m.CheckpointedHighWatermark(testTP); got > c.end {
				t.Errorf("checkpointed high watermark after a crash: got %d, want at most %d", got, c.end)
			}
			if got := l.DurableEndOffset(); got > c.end {
				t.Errorf("durable end offset after a crash: got %d, want at most %d", got, c.end)
			}
		})
	}
}

func TestTruncateTo_a_crash_does_not_turn_a_gap_into_damage(t *testing.T) {
	for allowed, done := 0, false; !done; allowed++ {
		fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		m, l := openCrashLog(t, fsys, testConfig())
		for _, offset := range []int64{0, 50} {
			testkit.Must(l.AppendAsFollower(testNow, leaderBatch(offset, 0, produce{n: 5})))
		}
		testkit.Check(t, errors.Join(l.Sync(), m.Checkpoint()))

		operations := 0
		fsys.SetFault(vfs.FailWhere(func(vfs.Op) bool { operations++; return operations > allowed }, syscall.EIO))
		done = l.TruncateTo(50) == nil

		_, l = openCrashLog(t, fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll}), testConfig())
		if l.Integrity().NeedsRepair() {
			t.Fatalf("damage after a crash at operation %d: got %v, want none", allowed, l.Integrity().Damaged())
		}
	}
}

// If a batch's last offset is too far from the segment's base offset, the batch begins a new segment at its own
// offset. Recovery must not take the gap before that segment for a loss.
func TestAppendAsFollower_LOG_04_a_gap_that_overflows_relative_offsets_survives_a_crash(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	for _, b := range []struct {
		offset int64
		n      int
	}{{0, 1}, {1<<31 - 10, 20}, {3 << 31, 1}} {
		if _, err := l.AppendAsFollower(testNow, leaderBatch(b.offset, 0, produce{n: b.n})); err != nil {
			t.Fatal(err)
		}
	}
	want := readAll(t, l, 1000)
	wantBatches(t, "batches after a crash", readAll(t, reopenCrashed(t, l), 1000), want)
}

func TestRemoveIdleEpochs_KIP_279_an_epoch_without_records_gives_way_to_the_previous_one(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	for _, e := range []int32{1, 2} {
		if _, err := l.AppendAsFollower(testNow, leaderBatch(l.LogEndOffset(), e, produce{n: 5})); err != nil {
			t.Fatal(err)
		}
	}

	testkit.Check(t, l.AssignEpoch(3))
	expect.RequireEqual(t, "end of the idle epoch", l.EndOffsetForEpoch(3), EpochEnd{3, 10})
	l.RemoveIdleEpochs()
	expect.RequireEqual(t, "latest epoch after RemoveIdleEpochs", l.LatestEpoch(), 2)

	// Even if the idle epoch isn't removed, records of the previous epoch may follow.
	testkit.Check(t, l.AssignEpoch(3))
	if _, err := l.AppendAsFollower(testNow, leaderBatch(10, 2, produce{n: 5})); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "end of epoch 1", l.EndOffsetForEpoch(1), EpochEnd{1, 5})
	expect.Equal(t, "end of epoch 2", l.EndOffsetForEpoch(2), EpochEnd{2, 15})

	l = reopenCrashed(t, l)
	expect.Equal(t, "end of epoch 1 after a crash", l.EndOffsetForEpoch(1), EpochEnd{1, 5})
	expect.Equal(t, "end of epoch 2 after a crash", l.EndOffsetForEpoch(2), EpochEnd{2, 15})
}

// flush.messages applies to replicated records, too.
func TestAppendAsFollower_syncs_after_flush_messages(t *testing.T) {
	cfg := testConfig()
	cfg.FlushMessages = 4
	l := openTest(t, testDirFS(t), cfg, OpenOptions{})
	for i, durable := range []int64{0, 6, 6, 12} {
		if _, err := l.AppendAsFollower(testNow, leaderBatch(l.LogEndOffset(), 1, produce{n: 3})); err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, fmt.Sprintf("durable end offset after %d batches", i+1), l.DurableEndOffset(), durable)
	}
}

// followed is what is known about a follower's log.
type followed struct {
	all     []batch.Header // the batches that are in the log now
	durable int            // how many of them are durable
	// start is the log start that readers have seen. coming is a new log start that may be durable already.
	start, coming int64
	// before are the batches from before a truncation that may not have happened yet; nil means none is running.
	before []batch.Header
}

// followScript runs a follower's log in a data directory with checkpoints: it replicates, truncates, follows the
// leader's log start, and is reset both above its log end offset and below its log start offset. It doesn't compact. It
// returns the first error.
func followScript(fsys vfs.FS, h *followed) error {
	m, err := openCrashManager(fsys)
	if err != nil {
		return err
	}
	cfg := testConfig()
	cfg.SegmentBytes, cfg.RetentionMillis = 700, -1
	l, err := m.Open(testTP, testID, cfg)
	if err != nil {
		return err
	}
	epoch := int32(1)
	replicate := func(n int) error {
		for range n {
			var chunk []byte
			var sent []batch.Header
			next := l.LogEndOffset()
			for i := range 2 { // a fetch returns several batches
				b := leaderBatch(next, epoch, produce{producer: true, pid: int64(1 + i), seq: int32(next), n: 2, size: 60,
					txn: i == 1, ts: testNow + next})
				hd, err := batch.ParseHeader(b)
				if err != nil {
					return err
				}
				chunk, sent, next = append(chunk, b...), append(sent, hd), hd.NextOffset()
			}
			if _, err := l.AppendAsFollower(testNow, chunk); err != nil {
				return err
			}
			h.all = append(h.all, sent...)
		}
		return nil
	}
	sync := func() error {
		n := len(h.all)
		if err := l.Sync(); err != nil {
			return err
		}
		h.durable = n
		l.SetHighWatermark(l.LogEndOffset())
		return nil
	}
	// cut calls do and expects it to leave the given batches and log start. Batches that were durable and are left
	// must stay durable.
	cut := func(left []batch.Header, start int64, do func() error) error {
		h.before, h.all = h.all, left
		h.durable = min(h.durable, len(left))
		h.start, h.coming = min(h.start, start), max(h.start, start)
		if err := do(); err != nil {
			return err
		}
		h.before, h.start, h.coming = nil, start, start
		return nil
	}
	truncate := func(back int) error {
		at := len(h.all) - back
		epoch++
		return cut(slices.Clone(h.all[:at]), h.start, func() error { return l.TruncateTo(h.before[at].BaseOffset) })
	}
	reset := func(offset int64) error {
		epoch++
		return cut(nil, offset, func() error { return l.Reset(offset) })
	}
	advance := func() error {
		start := h.all[h.durable/2].BaseOffset + 1
		h.coming = start
		if err := l.AdvanceLogStart(start); err != nil {
			return err
		}
		h.start = start
		h.all, h.durable = h.all[h.durable/2:], h.durable-h.durable/2
		_, err := l.ApplyRetention(testNow, l.HighWatermark())
		return err
	}
	for _, step := range []func() error{
		func() error { return replicate(6) }, sync, m.Checkpoint, func() error { return replicate(3) },
		func() error { return truncate(9) }, // removes durable batches, too
		func() error { return replicate(2) }, sync,
		func() error { return truncate(1) }, func() error { return replicate(2) }, sync, m.Checkpoint,
		advance, m.Checkpoint, func() error { return replicate(2) }, sync,
		func() error { return reset(l.LogEndOffset() + 100) }, func() error { return replicate(3) }, sync, m.Checkpoint,
		func() error { return reset(5) }, m.Checkpoint, func() error { return replicate(4) }, sync,
		func() error { return reset(2) }, func() error { return replicate(4) }, sync, // without a checkpoint afterwards
		func() error { return m.Close() },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// After a crash at any file system operation, a follower still has everything that it had synced, because it has
// reported those offsets to its leader. That holds regardless of earlier truncations and resets. Truncated records
// don't come back after newer ones, and the high watermark isn't above the log's end.
func TestCrash_REPL_01_03_a_follower_keeps_its_synced_batches_at_every_operation(t *testing.T) {
	testkit.SlowInRace(t)
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	testkit.Check(t, followScript(fsys, &followed{}))
	crashAtEach(t, fsys.Ops(), func(fsys *vfs.Mem) (func(t *testing.T, left *vfs.Mem), error) {
		h := &followed{}
		err := followScript(fsys, h)
		return func(t *testing.T, left *vfs.Mem) {
			m, l := openCrashLog(t, left, testConfig())
			got := readAll(t, l, 400)
			from := 0
			for from < len(h.all) && h.all[from].LastOffset() < l.LogStartOffset() {
				from++
			}
			ok := isPrefix(got, h.all, from) && from+len(got) >= h.durable && h.start <= l.LogStartOffset() &&
				l.LogStartOffset() <= h.coming
			if !ok && h.before != nil { // the truncation didn't happen, or only in part
				was := 0
				for was < len(h.before) && h.before[was].LastOffset() < l.LogStartOffset() {
					was++
				}
				ok = isPrefix(got, h.before, was) && was+len(got) >= h.durable
			}
			if !ok {
				t.Fatalf("after the crash: got the offsets [%d, %d) with\n%swant a log start offset from %d to %d, "+
					"and the first %d or more of\n%s", l.LogStartOffset(), l.LogEndOffset(), lines(got), h.start, h.coming, h.durable,
					lines(h.all))
			}

			if hw, _ := m.CheckpointedHighWatermark(testTP); min(hw, l.LogEndOffset()) > h.committed() && h.before == nil {
				t.Fatalf("checkpointed high watermark: got %d, want at most the committed offset %d", hw, h.committed())
			}
			for i, b := range got {
				if e := l.EpochOf(max(b.BaseOffset, l.LogStartOffset())); e != b.LeaderEpoch {
					t.Fatalf("leader epoch of batch %d at offset %d: got %d, want %d", i, b.BaseOffset, e, b.LeaderEpoch)
				}
			}
			if n := len(got); n > 0 {
				last := got[n-1]
				for _, p := range l.Producers() {
					if p.ProducerID == last.ProducerID {
						expect.RequireEqual(t, fmt.Sprintf("last sequence of producer %d", p.ProducerID), p.LastSequence,
							last.LastSequence())
					}
				}
			}
		}, err
	})
}

// committed returns the highest offset that the high watermark can have had.
func (h *followed) committed() int64 {
	if h.durable == 0 {
		return h.coming
	}
	return h.all[h.durable-1].NextOffset()
}
