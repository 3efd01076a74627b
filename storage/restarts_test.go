package storage

import (
	"maps"
	"testing"

	"github.com/kbroker/kbroker/internal/sim/seeds"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A log goes through a series of processes. Each runs pairs of operations at the same time and ends at a random moment.
// The next one must find all durable records; the others must be a state that the log had at some moment; and
// everything that is derived from the batches must match them. To repeat a seed that failed, use -seeds 1 -seed N.
func TestLog_keeps_its_durable_records_through_many_restarts(t *testing.T) {
	seeds.Each(t, seeds.CountOr(60), func(t *testing.T, seed uint64) {
		t.Parallel()
		b := newBusyLog(t, seed)
		b.cfg.SegmentBytes, b.cfg.IndexIntervalBytes = 650+b.r.IntN(2500), 1+b.r.IntN(600)
		for range 14 {
			b.step()
		}
	})
}

// lifeEnd is what was known about the log when its process ended.
type lifeEnd struct {
	how            string
	durable, start int64
	disk           *vfs.Mem
	highWatermark  int64
	had            map[int64]batch.Header
}

func (b *busyLog) step() {
	t, r := b.t, b.r
	t.Helper()
	b.l.SetConfig(b.cfg)
	if r.IntN(3) == 0 {
		b.epoch++
		testkit.Check(t, b.l.AssignEpoch(b.epoch))
	}
	if r.IntN(2) == 0 {
		testkit.Check(t, b.replicate(r.IntN(8)))
	}
	testkit.Check(t, b.write(r.IntN(25)))
	b.l.SetHighWatermark(max(b.l.LogEndOffset()-int64(r.IntN(20)), b.l.HighWatermark()))
	if r.IntN(4) == 0 {
		testkit.Check(t, b.startMove())
	}

	ops := busyOps[:len(busyOps)-2] // all except deletion and compaction
	first, second := ops[r.IntN(len(ops))], ops[r.IntN(len(ops))]
	n, crash := 1+r.IntN(40), 1+r.IntN(120)
	had := maps.Clone(b.want)
	var end *lifeEnd
	highWatermark := b.l.HighWatermark()
	i := 0
	op, err := b.during(first.do, second.do, func(string) bool {
		if i++; i == crash {
			end = &lifeEnd{how: "a crash", durable: b.l.DurableEndOffset(), start: b.l.LogStartOffset(), had: had}
			// Copy the disk last: the other operation may be running, so the disk may have more than the fields above record,
			// but not less.
			end.disk = b.mem.Clone()
			end.highWatermark = max(highWatermark, b.l.HighWatermark())
		}
		return i == n
	})
	t.Logf("%s, before %q %s: [%d, %d), durable %d, in %s", first.name, op, second.name, b.l.LogStartOffset(),
		b.l.LogEndOffset(), b.l.DurableEndOffset(), b.l.Dir())
	testkit.Check(t, err)
	b.check()
	b.checkDerived()

	if end == nil {
		end = &lifeEnd{disk: b.mem, durable: b.l.LogEndOffset(), start: b.l.LogStartOffset(),
			highWatermark: b.l.HighWatermark(), had: b.want}
		switch r.IntN(5) {
		case 0:
			end.how = "a clean stop"
			testkit.Check(t, b.m.Close())
		case 1:
			end.how = "a kill"
			end.disk = b.mem.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll})
		default:
			return
		}
	} else {
		end.disk = end.disk.Crash(vfs.CrashOptions{Unsynced: vfs.Survival(r.IntN(4)), Tear: r.IntN(2) == 0, Seed: r.Uint64()})
	}
	b.start(end.disk)
	t.Logf("after %s: [%d, %d), was durable to %d", end.how, b.l.LogStartOffset(), b.l.LogEndOffset(), end.durable)
	b.checkAfter(end)
	b.checkDerived()
}

// checkAfter compares the log with what was known when the last process ended. From now on, the batches that it finds
// are the expected ones.
func (b *busyLog) checkAfter(end *lifeEnd) {
	t, l := b.t, b.l
	t.Helper()
	if l.LogStartOffset() < end.start {
		t.Fatalf("log start offset after %s: got %d, want at least %d", end.how, l.LogStartOffset(), end.start)
	}
	if hw, ok := b.m.CheckpointedHighWatermark(testTP); ok && hw > end.highWatermark {
		t.Fatalf("checkpointed high watermark after %s: got %d, want at most %d", end.how, hw, end.highWatermark)
	}

	now := map[int64]batch.Header{}
	for _, h := range readAll(t, l, 900) {
		if !b.sent[h] {
			t.Fatalf("after %s: got %v, want only batches that were appended", end.how, h)
		}
		now[h.BaseOffset] = h
	}
	for offset, h := range end.had {
		neverTruncated := b.want[offset] == h
		inRange := h.LastOffset() >= l.LogStartOffset() && h.LastOffset() < max(end.durable, l.LogEndOffset())
		if _, there := now[offset]; !there && neverTruncated && inRange {
			t.Fatalf("after %s: %v is missing, want it kept", end.how, h)
		}
	}
	b.want = now
}

// checkDerived checks that the leader epochs and the lists of open and aborted transactions match the batches.
func (b *busyLog) checkDerived() {
	t, l := b.t, b.l
	t.Helper()
	start, end := l.LogStartOffset(), l.LogEndOffset()
	aborted, err := l.AbortedTxns(start, end)
	testkit.Check(t, err)
	known := map[int64]bool{} // by the offsets of their markers
	for _, a := range aborted {
		known[a.LastOffset] = true
	}

	open := map[int64]int64{}
	for _, h := range readAll(t, l, 900) {
		if e := l.EpochOf(max(h.BaseOffset, start)); e != h.LeaderEpoch {
			t.Fatalf("leader epoch of %v: got %d, want %d; the log's epochs are %v", h, e, h.LeaderEpoch, l.epochs.load())
		}
		switch _, begun := open[h.ProducerID]; {
		case h.IsControl():
			aborts := begun && h.ProducerID%5 != 4 // see busyLog.write: 4 is a commit
			if aborts && !known[h.BaseOffset] {
				t.Fatalf("aborted transactions: got %v, want also the one that the marker %v aborts", aborted, h)
			}
			delete(open, h.ProducerID)
		case h.IsTransactional() && !begun:
			open[h.ProducerID] = max(h.BaseOffset, start)
		}
	}

	l.SetHighWatermark(end)
	unstable, ok := l.FirstUnstableOffset()
	for id, first := range open {
		if !ok || unstable > first {
			t.Fatalf("first unstable offset: got %d (there is one: %t), want at most %d, where producer %d began a transaction",
				unstable, ok, first, id)
		}
	}
}
