package storage

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// segmentsOf lists the base offsets of a log's segments.
func segmentsOf(l *Log) []int64 {
	var bases []int64
	for _, s := range l.segments.current().segments {
		bases = append(bases, s.base)
	}
	return bases
}

func TestRoll_LOG_05_LOG_07_happens_by_size_by_age_and_at_a_full_index(t *testing.T) {
	const hour = 3600_000
	for _, c := range []struct {
		name   string
		change func(*LogConfig)
		sends  []produce
		now    []int64 // time of each append; the default is testNow
		want   []int64
	}{
		{"by size", func(c *LogConfig) { c.SegmentBytes = 500 },
			[]produce{{size: 150}, {size: 150}, {size: 150}, {size: 150}}, nil, []int64{0, 2}},
		{"not while it fits exactly", func(c *LogConfig) { c.SegmentBytes = 2 * len(produce{size: 150}.batch()) },
			[]produce{{size: 150}, {size: 150}, {size: 150}}, nil, []int64{0, 2}},
		{"by age, by the records' timestamps", func(c *LogConfig) { c.SegmentMillis = 1000 },
			[]produce{{ts: testNow - hour}, {ts: testNow - hour + 1000}, {ts: testNow - hour + 1001}}, nil, []int64{0, 2}},
		{"not by the clock where records have timestamps", func(c *LogConfig) { c.SegmentMillis = 1000 },
			[]produce{{ts: testNow - hour}, {ts: testNow - hour}}, []int64{testNow, testNow + 5000}, []int64{0}},
		{"by the clock where they have none", func(c *LogConfig) { c.SegmentMillis = 1000 },
			[]produce{{ts: -1}, {ts: -1}}, []int64{testNow, testNow + 5000}, []int64{0, 1}},
		{"an empty segment never by age", func(c *LogConfig) { c.SegmentMillis = 1000 },
			[]produce{{ts: testNow}}, []int64{testNow + 100*hour}, []int64{0}},
		{"by a full index", func(c *LogConfig) { c.SegmentIndexBytes = 24; c.IndexIntervalBytes = 1 },
			[]produce{{}, {}, {}, {}, {}}, nil, []int64{0, 2, 4}},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := DefaultLogConfig()
			c.change(&cfg)
			l := openTest(t, testDirFS(t), cfg, OpenOptions{})
			for i, p := range c.sends {
				now := testNow
				if i < len(c.now) {
					now = c.now[i]
				}
				if _, err := appendAsLeader(l, now, 0, OriginClient, p.batch()); err != nil {
					t.Fatal(err)
				}
			}
			expect.Equal(t, "segments", segmentsOf(l), c.want)
		})
	}
}

func TestRoll_LOG_05_happens_before_a_relative_offset_overflows(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	for _, base := range []int64{0, 1<<31 - 1, 1 << 31, 1 << 40} {
		b := produce{}.batch()
		batch.SetBaseOffset(b, base)
		if _, err := l.AppendAsFollower(testNow, b); err != nil {
			t.Fatal(err)
		}
	}
	expect.RequireEqual(t, "segments", segmentsOf(l), []int64{0, 1 << 31, 1 << 40})

	l = reopenCrashed(t, l)
	expect.RequireEqual(t, "base offsets after a crash", baseOffsets(readAll(t, l, 1000)),
		[]int64{0, 1<<31 - 1, 1 << 31, 1 << 40})
	r, err := l.Read(5, l.LogEndOffset(), 1, true) // FETCH-05: an offset in a gap returns the next batch
	testkit.Check(t, err)
	expect.Equal(t, "base offsets of a read in a gap", baseOffsets(headersOf(t, contents(t, r))), []int64{1<<31 - 1})
}

func TestRoll_jitter_is_the_same_for_a_segment_and_below_its_limit(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	seen := map[int64]bool{}
	for base := range int64(50) {
		j := l.jitter(base, 1000)
		if j < 0 || j >= 1000 {
			t.Fatalf("jitter of segment %d: got %d, want 0 to 999", base, j)
		}
		expect.RequireEqual(t, fmt.Sprintf("jitter of segment %d, computed again", base), l.jitter(base, 1000), j)
		seen[j] = true
	}
	if len(seen) < 40 {
		t.Errorf("distinct jitters of 50 segments: got %d, want at least 40", len(seen))
	}
	expect.Equal(t, "jitter with a limit of 0", l.jitter(1, 0), 0)
}

// fill appends n batches whose timestamps are a second apart.
func fill(t testing.TB, l *Log, n int) {
	t.Helper()
	for i := range n {
		mustAppend(t, l, produce{size: 100, ts: testNow + int64(i)*1000})
	}
}

func TestRetain_LOG_08_LOG_09_LOG_10_LOG_11_LOG_14_deletes_by_age_and_size_below_the_high_watermark(t *testing.T) {
	size := int64(len(produce{size: 100}.batch()))
	for _, c := range []struct {
		name   string
		change func(*LogConfig)
		now    int64
		high   int64
		want   []int64 // base offsets
		start  int64
	}{
		{"nothing is due", func(*LogConfig) {}, testNow, 10, []int64{0, 2, 4, 6, 8}, 0},
		{"LOG-08 by age", func(c *LogConfig) { c.RetentionMillis = 5000 }, testNow + 9000, 10, []int64{4, 6, 8}, 4},
		{"LOG-11 by age, all", func(c *LogConfig) { c.RetentionMillis = 5000 }, testNow + 60_000, 10, []int64{10}, 10},
		{"age -1 keeps", func(c *LogConfig) { c.RetentionMillis = -1 }, testNow + 1e12, 10, []int64{0, 2, 4, 6, 8}, 0},
		{"LOG-10 nothing above the high watermark", func(c *LogConfig) { c.RetentionMillis = 5000 }, testNow + 60_000, 5,
			[]int64{4, 6, 8}, 4},
		{"LOG-09 by size", func(c *LogConfig) { c.RetentionBytes = 5 * size }, testNow, 10, []int64{4, 6, 8}, 4},
		{"LOG-09 by size, just enough", func(c *LogConfig) { c.RetentionBytes = 6 * size }, testNow, 10, []int64{4, 6, 8}, 4},
		{"size 0 empties", func(c *LogConfig) { c.RetentionBytes = 0 }, testNow, 10, []int64{10}, 10},
		{"compacted only", func(c *LogConfig) {
			c.RetentionMillis, c.RetentionBytes, c.Delete, c.Compact = 1, 1, false,
				true
		}, testNow + 1e9, 10, []int64{0, 2, 4, 6, 8}, 0},
		{"LOG-14 compacted and deleted", func(c *LogConfig) { c.RetentionMillis, c.Compact = 5000, true }, testNow + 9000,
			10, []int64{4, 6, 8}, 4},
		{"LOG-14 no policy at all", func(c *LogConfig) { c.RetentionMillis, c.RetentionBytes, c.Delete = 1, 1, false },
			testNow + 1e9, 10, []int64{0, 2, 4, 6, 8}, 0},
	} {
		for _, reopened := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/reopened=%v", c.name, reopened), func(t *testing.T) {
				cfg := testConfig()
				cfg.SegmentBytes = int(2 * size)
				cfg.RetentionMillis = -1
				cfg.TimestampAfterMillis = 1e9
				fsys := testDirFS(t)
				l := openTest(t, fsys, cfg, OpenOptions{})
				fill(t, l, 10)
				if reopened {
					l = reopenClean(t, l)
				}

				c.change(&cfg)
				l.SetConfig(cfg) // LOG-15: it applies immediately
				before := len(segmentsOf(l))
				n, err := l.ApplyRetention(c.now, c.high)
				testkit.Check(t, err)
				expect.RequireEqual(t, fmt.Sprint("base offsets of the segments after retention at high watermark ", c.high),
					segmentsOf(l), c.want)
				wantOffsets(t, "after retention", l, c.start, 10)
				wantDeleted := before - len(c.want)
				if c.start == 10 {
					wantDeleted = before // the remaining segment is a new one
				}
				expect.Equal(t, "deleted segments", n, wantDeleted)
				if c.start > 0 {
					_, err := l.Read(c.start-1, 10, 1000, true)
					expect.ErrorIs(t, "read below the log start offset", err, ErrOffsetOutOfRange)
				}
				expect.Equal(t, "size of the log, compared with its batches", l.Size(), int64(len(readAll(t, l, 1000)))*size)

				l = reopenCrashed(t, l)
				wantOffsets(t, "after a crash", l, c.start, 10)
			})
		}
	}
}

func TestRetain_LOG_13_a_time_in_the_future_keeps_its_segment_and_all_later_ones(t *testing.T) {
	const day = 24 * 3600_000
	fsys := testDirFS(t)
	cfg := testConfig()
	cfg.SegmentBytes = len(produce{}.batch()) // one batch for each segment
	cfg.RetentionMillis = 1000
	cfg.TimestampAfterMillis = 100 * day
	l := openTest(t, fsys, cfg, OpenOptions{})
	for _, ts := range []int64{testNow - day, testNow + 10*day, testNow - day, testNow} {
		mustAppend(t, l, produce{ts: ts})
	}
	for _, c := range []struct {
		now  int64
		want []int64
	}{
		{testNow, []int64{1, 2, 3}},                // the first segment's records are old, though its file is new
		{testNow + 5*day, []int64{1, 2, 3}},        // the later segments are older than the second one, but it keeps them
		{testNow + 10*day + 999, []int64{1, 2, 3}}, // the second segment's age counts from its timestamp
		{testNow + 10*day + 1000, []int64{4}},
	} {
		l = reopenCrashed(t, reopenClean(t, l))
		if _, err := l.ApplyRetention(c.now, 4); err != nil {
			t.Fatal(err)
		}
		when := fmt.Sprintf("after retention at %+d ms", c.now-testNow)
		expect.RequireEqual(t, "segments "+when, segmentsOf(l), c.want)
		expect.RequireEqual(t, "log start offset "+when, l.LogStartOffset(), c.want[0])
	}
}

func TestRetain_LOG_12_files_are_removed_after_the_delay_and_after_their_readers(t *testing.T) {
	cfg := testConfig()
	cfg.SegmentBytes = 400
	cfg.RetentionBytes = 400
	fsys := testDirFS(t)
	l := openTest(t, fsys, cfg, OpenOptions{})
	fill(t, l, 10)
	r, err := l.Read(0, 10, 100, true)
	testkit.Check(t, err)

	if mustRetain(t, l, testNow, 10) == 0 {
		t.Fatal("deleted segments: got none, want some")
	}
	if l.LogStartOffset() == 0 {
		t.Fatal("log start offset after retention: got 0, want a higher one")
	}
	all := files(t, fsys, suffixDeleted)
	if len(all) == 0 {
		t.Fatal(".deleted files after retention: got none, want some")
	}

	testkit.Check(t, l.RemoveDeleted(testNow+cfg.FileDeleteDelayMillis-1))
	expect.RequireEqual(t, ".deleted files before the delay", files(t, fsys, suffixDeleted), all)

	testkit.Check(t, l.RemoveDeleted(testNow+cfg.FileDeleteDelayMillis))
	if left := files(t, fsys, suffixDeleted); len(left) == 0 || len(left) >= len(all) {
		t.Fatalf(".deleted files while a segment is being read: got %v, want some but not all of %v", left, all)
	}
	expect.RequireEqual(t, "base offsets of the read that began before retention",
		baseOffsets(headersOf(t, contents(t, r))), []int64{0})

	testkit.Check(t, l.RemoveDeleted(testNow+cfg.FileDeleteDelayMillis))
	expect.Equal(t, ".deleted files after the read was released", files(t, fsys, suffixDeleted), nil)
}

func TestAdvanceLogStart_DREC_02_DREC_04_DREC_05_hides_earlier_records_durably(t *testing.T) {
	fsys := testDirFS(t)
	cfg := testConfig()
	cfg.SegmentBytes = 800
	var saved savedOffsets
	l := openTest(t, fsys, cfg, OpenOptions{Checkpointer: &saved})
	for range 10 {
		mustAppend(t, l, produce{n: 3, size: 50})
	}

	expect.RequireErrorIs(t, "AdvanceLogStart beyond the log end offset", l.AdvanceLogStart(31), ErrOffsetOutOfRange)
	expect.RequireNoError(t, "AdvanceLogStart(13)", l.AdvanceLogStart(13))
	expect.RequireEqual(t, "checkpointed log start offset", saved.logStart, 13)
	for _, noop := range []int64{0, 12, 13} {
		expect.RequireNoError(t, fmt.Sprintf("AdvanceLogStart(%d)", noop), l.AdvanceLogStart(noop))
		expect.RequireEqual(t, fmt.Sprintf("log start offset after AdvanceLogStart(%d)", noop), l.LogStartOffset(), 13)
	}

	_, err := l.Read(12, 30, 100, true)
	expect.RequireErrorIs(t, "read below the log start offset", err, ErrOffsetOutOfRange)
	r, err := l.Read(13, 30, 1, true) // within a batch: the whole batch is returned (FETCH-04)
	testkit.Check(t, err)
	expect.RequireEqual(t, "base offset of the batch with the log start offset",
		headersOf(t, contents(t, r))[0].BaseOffset, 12)

	if _, err := l.ApplyRetention(testNow, 30); err != nil {
		t.Fatal(err)
	}
	if base := segmentsOf(l)[0]; base == 0 || base > 13 {
		t.Fatalf("base offset of the first segment after retention: got %d, want 1 to 13", base)
	}
	expect.RequireEqual(t, "leader epochs", l.epochs.load(), []epochEntry{{epoch: 0, start: 13}})

	l = openTest(t, fsys, cfg, OpenOptions{RecoveryPoint: -1, LogStart: saved.logStart})
	wantOffsets(t, "after a crash", l, 13, 30)

	// All files are gone. The checkpoint of the log start alone preserves the end (LOG-01).
	testkit.Check(t, l.AdvanceLogStart(30))
	for _, name := range files(t, fsys, "") {
		testkit.Check(t, fsys.Remove(name))
	}
	l = openTest(t, fsys, cfg, OpenOptions{RecoveryPoint: -1, LogStart: 30})
	expect.Equal(t, "offset of the first append after all files were lost", mustAppend(t, l, produce{}).FirstOffset, 30)
}

func TestTruncateTo_removes_whole_batches_with_their_epochs_and_producer_state(t *testing.T) {
	for _, at := range []int64{0, 1, 2, 3, 8, 9, 10, 17, 29, 30, 40} {
		t.Run(fmt.Sprint(at), func(t *testing.T) {
			cfg := testConfig()
			cfg.SegmentBytes = 900
			l := openTest(t, testDirFS(t), cfg, OpenOptions{})
			for i := range 10 {
				p := idem(1, 0, int32(i*3), 3)
				if _, err := appendAsLeader(l, testNow, int32(i/2), OriginClient, p.batch()); err != nil {
					t.Fatal(err)
				}
			}
			testkit.Check(t, l.Sync())

			testkit.Check(t, l.TruncateTo(at))
			want := min(at/3*3, 30) // whole batches
			wantEpoch := int32((want/3 - 1) / 2)
			if want == 0 {
				wantEpoch = -1 // LOFF-16
			}
			check := func(when string, l *Log) {
				t.Helper()
				expect.RequireEqual(t, "log end offset "+when, l.LogEndOffset(), want)
				if got := l.DurableEndOffset(); got > want {
					t.Fatalf("durable end offset %s: got %d, want at most %d", when, got, want)
				}
				expect.RequireEqual(t, "batches "+when, len(readAll(t, l, 400)), int(want/3))
				expect.RequireEqual(t, "latest leader epoch "+when, l.LatestEpoch(), wantEpoch)
				if want == 0 {
					expect.RequireEqual(t, "producers "+when, l.Producers(), nil, cmpopts.EquateEmpty())
					return
				}
				expect.RequireEqual(t, "producers "+when, len(l.Producers()), 1)
				expect.RequireEqual(t, "last sequence "+when, l.Producers()[0].LastSequence, int32(want-1))
			}
			crashed := reopenCrashed(t, l)
			check("after the truncation", l)
			check("after a crash", crashed)

			mustAppend(t, l, idem(1, 0, int32(want), 2))
			l = reopenCrashed(t, l)
			expect.Equal(t, "log end offset after another append and a crash", l.LogEndOffset(), want+2)
		})
	}
}

func TestReset_empties_the_log_and_continues_at_the_given_offset(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	workload(t, l)

	testkit.Check(t, l.Reset(1000))
	wantOffsets(t, "after the reset", l, 1000, 1000)
	expect.Equal(t, "size after the reset", l.Size(), 0)
	expect.Equal(t, "producers after the reset", l.Producers(), nil, cmpopts.EquateEmpty())
	expect.Equal(t, "latest leader epoch after the reset", l.LatestEpoch(), -1)

	expect.RequireEqual(t, "offset of the next append", mustAppend(t, l, produce{}).FirstOffset, 1000)
	l = reopenCrashed(t, l)
	wantOffsets(t, "after a crash", l, 1000, 1001)
}
