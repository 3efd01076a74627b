package storage

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestClean_COMPACT_01_COMPACT_09_the_latest_record_of_each_key_stays_where_it_was(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.put(kv{"a", "1"}, kv{"b", "1"}, kv{"c", "1"})
	l.put(kv{"b", "2"})
	l.newSegment()
	l.put(kv{"a", "2"}, kv{"d", "1"})
	l.newSegment()
	l.put(kv{"c", "2"}) // the active segment isn't cleaned, and doesn't replace earlier records

	r := l.compact()
	l.want("0-2 2:c=1", "3-3 3:b=2", "4-5 4:a=2 5:d=1", "6-6 6:c=2")
	want := CleanResult{FirstDirty: 0, CleanedTo: 6, Keys: 4, RecordsRead: 6, RecordsKept: 4, SegmentsRead: 2,
		SegmentsKept: 1}
	expect.Equal(t, "result of the compaction", r, want,
		cmpopts.IgnoreFields(r, "MapBytesRead", "BytesRead", "BytesWritten"))
	expect.Equal(t, "first dirty offset", l.FirstDirtyOffset(), 6)

	for _, clean := range []bool{true, false} {
		l.reopen(clean)
		l.want("0-2 2:c=1", "3-3 3:b=2", "4-5 4:a=2 5:d=1", "6-6 6:c=2")
	}

	l.newSegment()
	l.compact()
	l.want("3-3 3:b=2", "4-5 4:a=2 5:d=1", "6-6 6:c=2")
	l.reopen(false)
	l.want("3-3 3:b=2", "4-5 4:a=2 5:d=1", "6-6 6:c=2")
}

func TestClean_COMPACT_02_open_transactions_and_the_active_segment_are_untouched(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.put(kv{"a", "1"})
	l.newSegment()
	l.send(send{records: []kv{{"a", "2"}}, pid: 1, txn: true})
	l.newSegment()
	l.put(kv{"a", "3"})
	l.newSegment()
	l.put(kv{"a", "4"})

	l.compact()
	open := []string{"0-0 0:a=1", "1-1 pid 1/0 seq 0 txn 1:a=2", "2-2 2:a=3", "3-3 3:a=4"}
	l.want(open...)
	s, err := l.CleanState(l.now)
	expect.RequireNoError(t, "CleanState", err)
	expect.Equal(t, "first uncleanable offset", s.FirstUncleanable, 1)
	expect.Equal(t, "first dirty offset", s.FirstDirty, 1)
	expect.Equal(t, "cleanable bytes", s.CleanableBytes, 0)

	l.end(1, batch.ControlCommit)
	// The high watermark is another bound: records above it aren't cleaned.
	l.SetHighWatermark(2)
	l.compact()
	l.want("1-1 pid 1/0 seq 0 txn 1:a=2", "2-2 2:a=3", "3-3 3:a=4", "4-4 pid 1/0 seq -1 txn commit")
	l.SetHighWatermark(5)
	l.compact()
	l.want("1-1 pid 1/0 seq 0 txn empty", "2-2 2:a=3", "3-3 3:a=4", "4-4 pid 1/0 seq -1 txn commit")
}

func TestClean_COMPACT_03_a_log_is_due_by_its_dirty_ratio_and_the_compaction_lags(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*LogConfig)
		after  int64
		want   bool
	}{
		{"half of it is dirty", nil, 0, false},
		{"more than the ratio is dirty", func(c *LogConfig) { c.MinCleanableRatio = 0.4 }, 0, true},
		{"all counts where the ratio is 0", func(c *LogConfig) { c.MinCleanableRatio = 0 }, 0, true},
		{"dirty records are too old", func(c *LogConfig) { c.MaxCompactionLagMillis = 1000 }, 1001, true},
		{"dirty records are not too old yet", func(c *LogConfig) { c.MaxCompactionLagMillis = 1000 }, 1000, false},
		{"too young to be cleaned", func(c *LogConfig) { c.MinCleanableRatio, c.MinCompactionLagMillis = 0, 1000 }, 999,
			false},
		{"no longer too young", func(c *LogConfig) { c.MinCleanableRatio, c.MinCompactionLagMillis = 0, 1000 }, 1001, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := cleanConfig()
			l := openClean(t, cfg)
			l.send(send{records: []kv{{"a", "1"}}, ts: testNow - 5000})
			l.newSegment()
			l.compact()
			l.put(kv{"b", "1"})
			l.newSegment()
			if c.change != nil {
				c.change(&cfg)
			}
			l.SetConfig(cfg)

			s, err := l.CleanState(testNow + c.after)
			expect.RequireNoError(t, "CleanState", err)
			expect.RequireEqual(t, "first dirty offset", s.FirstDirty, 1)
			if s.CleanBytes == 0 {
				t.Fatal("clean bytes: got 0, want those of the compacted segment")
			}
			expect.Equal(t, fmt.Sprintf("a compaction is due in the state %+v, with a dirty ratio of %v", s, s.DirtyRatio()),
				s.Due(cfg.MinCleanableRatio), c.want)
		})
	}
}

func TestClean_COMPACT_03_segments_are_closed_in_time_for_the_lag(t *testing.T) {
	cfg := cleanConfig()
	cfg.MaxCompactionLagMillis = 1000
	l := openClean(t, cfg)
	l.put(kv{"a", "1"})
	l.send(send{records: []kv{{"b", "1"}}, ts: testNow + 1000})
	expect.RequireEqual(t, "segments at max.compaction.lag.ms", len(segmentsOf(l.Log)), 1)
	l.send(send{records: []kv{{"b", "1"}}, ts: testNow + 1001})
	expect.RequireEqual(t, "segments beyond max.compaction.lag.ms", len(segmentsOf(l.Log)), 2)
}

func TestClean_COMPACT_10_a_read_at_a_removed_offset_returns_the_next_batch(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.put(kv{"a", "1"}, kv{"b", "1"})
	l.put(kv{"a", "2"})
	l.newSegment()
	l.put(kv{"c", "1"})
	l.newSegment()
	l.put(kv{"a", "3"})
	l.put(kv{"c", "2"})
	l.newSegment()
	cfg := l.Config()
	cfg.SegmentBytes = 1 // no segments are merged
	l.SetConfig(cfg)

	l.compact()
	l.want("0-1 1:b=1", "2-2 empty", "3-3 empty", "4-4 4:a=3", "5-5 5:c=2")
	for _, c := range []struct{ at, first int64 }{{0, 0}, {1, 0}, {2, 2}, {3, 3}, {4, 4}, {5, 5}} {
		r, err := l.Read(c.at, 6, 1, true)
		testkit.Check(t, err)
		expect.RequireEqual(t, fmt.Sprintf("base offset of the batch read at %d", c.at),
			parseStored(t, contents(t, r))[0].BaseOffset, c.first)
	}

	cfg.SegmentBytes = 1 << 20
	l.SetConfig(cfg)
	l.put(kv{"c", "3"})
	l.newSegment()
	l.compact()
	l.want("0-1 1:b=1", "4-4 4:a=3", "6-6 6:c=3")
	for _, at := range []int64{2, 3} {
		r, err := l.Read(at, 7, 1, true)
		testkit.Check(t, err)
		expect.RequireEqual(t, fmt.Sprintf("base offset of the batch read at %d after the merge", at),
			parseStored(t, contents(t, r))[0].BaseOffset, 4)
	}

	r, err := l.Read(7, 7, 1, true)
	expect.RequireNoError(t, "read at the log end offset", err)
	expect.Equal(t, "bytes of a read at the log end offset", r.Bytes, 0)
	expect.Equal(t, "offset for the second record's timestamp", mustFindTimestamp(t, l.Log, testNow+1, 7).Offset, 1)
	expect.Equal(t, "offset of the max timestamp", mustFindMaxTimestamp(t, l.Log, 7).Offset, 1)
}

func TestClean_COMPACT_10_a_lookup_by_time_passes_over_empty_batches(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.send(send{records: []kv{{"a", "1"}}, ts: testNow - 50})
	l.send(send{records: []kv{{"b", "1"}}, pid: 1, ts: testNow + 50})
	l.send(send{records: []kv{{"b", "2"}}, ts: testNow})
	l.newSegment()
	l.compact()
	l.want("0-0 0:a=1", "1-1 pid 1/0 seq 0 empty", "2-2 2:b=2")

	for _, clean := range []bool{true, false} {
		l.reopen(clean)
		when := fmt.Sprintf("after a restart (clean: %t)", clean)
		latest := mustFindMaxTimestamp(t, l.Log, 3)
		expect.Equal(t, "offset of the max timestamp "+when, latest.Offset, 2)
		expect.Equal(t, "max timestamp "+when, latest.TimestampMillis, testNow)
		expect.Equal(t, "offset for a timestamp "+when, mustFindTimestamp(t, l.Log, testNow-10, 3).Offset, 2)
	}
}

func TestClean_COMPACT_11_records_without_a_key_are_removed(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.put(kv{"", "1"}, kv{"a", "1"})
	l.put(kv{"", "2"})
	l.put(kv{"b", "1"})
	l.newSegment()
	l.compact()
	l.want("0-1 1:a=1", "3-3 3:b=1")
	_, err := appendAsLeader(l, l.now, 0, OriginClient, send{records: []kv{{"", "x"}}}.batch())
	expect.ErrorIs(t, "append of a record without a key", err, ErrInvalidRecord)
}

func TestClean_COMPACT_12_codecs_stay_and_large_batches_are_cleaned(t *testing.T) {
	l := openClean(t, cleanConfig())
	codecs := []batch.Codec{batch.None, batch.Gzip, batch.Snappy, batch.LZ4, batch.Zstd}
	big := strings.Repeat("x", 5000)
	var want []string
	for i, c := range codecs {
		l.send(send{records: []kv{{"gone", big}, {c.String(), "1"}}, codec: c})
		line := fmt.Sprintf("%d-%d", 2*i, 2*i+1)
		if c != batch.None {
			line += " " + c.String()
		}
		want = append(want, fmt.Sprintf("%s %d:%s=1", line, 2*i+1, c))
	}
	l.put(kv{"gone", "1"})
	l.newSegment()
	cfg := l.Config()
	cfg.TargetCodec, cfg.MaxMessageBytes = batch.Zstd, 100
	l.SetConfig(cfg)
	if _, err := l.Clean(CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1<<20, 0.9), BufferBytes: 1}); err != nil {
		t.Fatal(err)
	}
	l.want(append(want, "10-10 10:gone=1")...)
}

func TestClean_COMPACT_13_a_corrupt_batch_is_reported_and_nothing_changes(t *testing.T) {
	for _, c := range []struct {
		name   string
		damage func(b []byte)
	}{
		{"checksum", func(b []byte) { b[len(b)-1] ^= 1 }},
		{"header", func(b []byte) { b[16] = 9 }},
		{"length beyond the end", func(b []byte) { b[9] = 1 }},
		{"records that aren't", func(b []byte) { b[batch.HeaderSize] = 0xff; b[batch.HeaderSize+1] = 0x01; batch.SetCRC(b) }},
		{"not what the codec makes", func(b []byte) { b[22] |= 4; batch.SetCRC(b) }},
	} {
		for _, cleanedBefore := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/%v", c.name, cleanedBefore), func(t *testing.T) {
				l := openClean(t, cleanConfig())
				l.put(kv{"a", "1"})
				l.put(kv{"b", "1"})
				l.newSegment()
				if cleanedBefore {
					l.compact()
					l.put(kv{"a", "2"})
					l.newSegment()
				}

				f, err := l.fs.Open("/data/t-0/"+offsetFile(0, suffixLog), os.O_RDWR)
				testkit.Check(t, err)
				size, _ := f.Size()
				b := make([]byte, size/2)
				if _, err := f.ReadAt(b, size/2); err != nil {
					t.Fatal(err)
				}
				c.damage(b)
				if _, err := f.WriteAt(b, size/2); err != nil {
					t.Fatal(err)
				}

				_, err = l.Clean(CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1<<20, 0.9)})
				expect.RequireErrorIs(t, "compaction", err, ErrCorruptMessage)
				expect.RequireNoError(t, "Log.Err after the compaction", l.Err())
				l.put(kv{"c", "1"}) // appends still succeed
				expect.Equal(t, "leftover .cleaned files", files(t, l.fs, suffixCleaned), nil)
				expect.Equal(t, "leftover .swap files", files(t, l.fs, suffixSwap), nil)
			})
		}
	}
}

func TestClean_COMPACT_14_coexists_with_deletion_truncation_and_restarts(t *testing.T) {
	t.Run("DeleteRecords", func(t *testing.T) {
		l := openClean(t, cleanConfig())
		for i := range 6 {
			l.put(kv{"k", fmt.Sprint(i)}, kv{fmt.Sprint("k", i), "1"})
			l.newSegment()
		}
		testkit.Check(t, l.AdvanceLogStart(5))
		l.compact()
		l.want("4-5 5:k2=1", "6-7 7:k3=1", "8-9 9:k4=1", "10-11 10:k=5 11:k5=1")
		l.reopen(false)
		expect.RequireEqual(t, "log start offset after a crash", l.LogStartOffset(), 5)
		l.want("4-5 5:k2=1", "6-7 7:k3=1", "8-9 9:k4=1", "10-11 10:k=5 11:k5=1")
		if _, err := l.ApplyRetention(l.now, l.LogEndOffset()); err != nil {
			t.Fatal(err)
		}
		l.reopen(false)
		expect.RequireEqual(t, "log start offset after retention and a crash", l.LogStartOffset(), 5)
	})
	t.Run("truncation ends a cleaning", func(t *testing.T) {
		l := openClean(t, cleanConfig())
		l.put(kv{"a", "1"}, kv{"b", "1"})
		l.newSegment()
		l.put(kv{"a", "2"})
		l.newSegment()

		steps := 0
		_, err := l.Clean(CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1<<20, 0.9), Throttle: func(int) (bool, error) {
			if steps++; steps == 3 { // the map is complete
				expect.ErrorIs(t, "truncation during the compaction", l.TruncateTo(2), nil)
			}
			return false, nil
		}})
		expect.RequireErrorIs(t, "compaction", err, ErrCleaningAborted)
		if steps < 3 {
			t.Fatalf("steps of the compaction: got %d, want at least 3", steps)
		}
		l.want("0-1 0:a=1 1:b=1")
		l.put(kv{"b", "2"})
		l.newSegment()
		l.compact()
		l.want("0-1 0:a=1", "2-2 2:b=2")
	})
	t.Run("truncation at any time keeps what the cut-off records would have replaced", func(t *testing.T) {
		for step, total := 1, 1; step <= total; step++ {
			cfg := cleanConfig()
			cfg.SegmentBytes = 100 // no segments are merged
			l := openClean(t, cfg)
			l.put(kv{"a", "1"}, kv{"b", "1"})
			l.newSegment()
			l.put(kv{"c", "1"})
			l.newSegment()
			l.put(kv{"a", "2"})
			l.newSegment()

			var before string
			steps := 0
			_, err := l.Clean(CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1<<20, 0.9), Throttle: func(int) (bool, error) {
				if steps++; steps == step {
					expect.ErrorIs(t, fmt.Sprintf("truncation at step %d", step), l.TruncateTo(3), nil)
					before = linesOf(readStored(t, l.Log, 1<<20))
				}
				return false, nil
			}})
			if step == 1 {
				total = 20
			}
			if steps < step {
				break // the cleaning has fewer steps
			}
			expect.RequireErrorIs(t, fmt.Sprintf("compaction with a truncation at step %d", step), err, ErrCleaningAborted)
			expect.RequireEqual(t, fmt.Sprintf("batches, compared with those right after the truncation at step %d", step),
				linesOf(readStored(t, l.Log, 1<<20)), before)
		}
	})
	t.Run("truncation moves the clean point back", func(t *testing.T) {
		l := openClean(t, cleanConfig())
		for i := range 3 {
			l.put(kv{"a", fmt.Sprint(i)})
			l.newSegment()
		}
		l.compact()
		expect.RequireNoError(t, "truncation", l.TruncateTo(2))
		if got := l.FirstDirtyOffset(); got > l.LogEndOffset() {
			t.Fatalf("first dirty offset: got %d, want at most the log end offset %d", got, l.LogEndOffset())
		}
	})
	t.Run("retention takes what is being cleaned", func(t *testing.T) {
		cfg := cleanConfig()
		cfg.Delete, cfg.RetentionMillis, cfg.SegmentBytes = true, 1000, 90
		l := openClean(t, cfg)
		l.put(kv{"a", "1"})
		l.newSegment()
		l.put(kv{"a", "2"})
		l.newSegment()
		l.send(send{records: []kv{{"b", "1"}}, ts: testNow + 5000})
		l.newSegment()
		l.send(send{records: []kv{{"b", "2"}}, ts: testNow + 5000})
		l.newSegment()

		steps := 0
		r, err := l.Clean(CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1<<20, 0.9), Throttle: func(int) (bool, error) {
			if steps++; steps == 5 {
				deleted, err := l.ApplyRetention(testNow+4000, l.LogEndOffset())
				expect.ErrorIs(t, "retention during the compaction", err, nil)
				expect.Equal(t, "segments that retention deleted", deleted, 2)
			}
			return false, nil
		}})
		expect.RequireNoError(t, "compaction", err)
		expect.RequireEqual(t, "end of the compaction", r.CleanedTo, 4)
		l.want("2-2 empty", "3-3 3:b=2")
		l.reopen(false)
		l.want("2-2 empty", "3-3 3:b=2")
	})
}

func TestClean_reads_continue_while_segments_are_replaced(t *testing.T) {
	cfg := cleanConfig()
	cfg.FileDeleteDelayMillis = 1000
	l := openClean(t, cfg)
	l.put(kv{"a", "1"})
	l.put(kv{"a", "2"})
	l.newSegment()
	before, err := l.Read(0, 2, 1<<20, true)
	testkit.Check(t, err)

	l.compact()
	testkit.Check(t, l.RemoveDeleted(l.now+5000))
	if len(files(t, l.fs, suffixDeleted)) == 0 {
		t.Fatal(".deleted files while a read holds them: got none, want them kept")
	}
	expect.RequireEqual(t, "batches of the read that began before the compaction",
		linesOf(parseStored(t, contents(t, before))), "0-0 0:a=1\n1-1 1:a=2\n")

	testkit.Check(t, l.RemoveDeleted(l.now+5000))
	expect.Equal(t, ".deleted files after the read was released", files(t, l.fs, suffixDeleted), nil)
}

func TestClean_groups_small_segments_within_the_limits(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*LogConfig)
		want   int
	}{
		{"all fit", func(*LogConfig) {}, 1},
		{"bytes", func(c *LogConfig) { c.SegmentBytes = 5*81 + 10 }, 2},
		{"index", func(c *LogConfig) { c.SegmentIndexBytes = 5 * timeEntrySize }, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := cleanConfig()
			l := openClean(t, cfg)
			for i := range 10 {
				l.put(kv{fmt.Sprint(i), "1"})
				l.newSegment()
			}
			c.change(&cfg)
			l.SetConfig(cfg)

			size := l.Size()
			r := l.compact()
			expect.Equal(t, "segments read", r.SegmentsRead, 10)
			expect.Equal(t, "segments kept", r.SegmentsKept, c.want)
			expect.Equal(t, "size of the log", l.Size(), size)
			expect.Equal(t, "segments, including the active one", len(segmentsOf(l.Log)), c.want+1)
		})
	}
	t.Run("offsets that an index can't tell", func(t *testing.T) {
		l := openClean(t, cleanConfig())
		for i, at := range []int64{0, math.MaxInt32, 2 * math.MaxInt32} {
			b := send{records: []kv{{fmt.Sprint(i), "1"}}}.batch()
			batch.SetBaseOffset(b, at)
			if _, err := l.AppendAsFollower(l.now, b); err != nil {
				t.Fatal(err)
			}
			l.SetHighWatermark(l.LogEndOffset())
			l.newSegment()
		}
		expect.Equal(t, "segments kept", l.compact().SegmentsKept, 2)
	})
}

func TestClean_a_segment_in_which_nothing_changes_is_untouched(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.put(kv{"a", "1"})
	l.newSegment()
	s := l.segments.current().segments[0]
	r := l.compact()
	expect.Equal(t, "bytes written", r.BytesWritten, 0)
	expect.Equal(t, "end of the compaction", r.CleanedTo, 1)
	expect.Equal(t, "the segment was replaced", l.segments.current().segments[0] != s, false)
}

func TestClean_takes_several_passes_if_the_keys_do_not_fit_into_the_map(t *testing.T) {
	l := openClean(t, cleanConfig())
	const keys = 5000
	for round := range 3 {
		for i := 0; i < keys; i += 10 {
			var rs []kv
			for j := range 10 {
				rs = append(rs, kv{fmt.Sprint(i + j), fmt.Sprint(round)})
			}
			l.put(rs...)
		}
		l.newSegment()
	}

	m := NewOffsetMap(1, 0.9) // the minimum size
	passes := 0
	for l.FirstDirtyOffset() < 3*keys {
		before := l.FirstDirtyOffset()
		r, err := l.Clean(CleanRequest{NowMillis: l.now, Keys: m})
		expect.RequireNoError(t, fmt.Sprintf("pass %d", passes), err)
		if r.CleanedTo <= before {
			t.Fatalf("end of pass %d: got %d, want more than its start %d", passes, r.CleanedTo, before)
		}
		passes++
	}
	if passes < 10 {
		t.Fatalf("passes: got %d, want at least 10", passes)
	}
	if m.n > offsetMapMinSlots {
		t.Fatalf("keys in the map: got %d, want at most %d", m.n, offsetMapMinSlots)
	}

	n := 0
	for _, b := range withRecords(readStored(t, l.Log, 1<<20)) {
		for _, r := range b.records {
			n++
			if r.value != "2" {
				t.Fatalf("value of key %s at offset %d: got %q, want the latest value 2", r.key, r.offset, r.value)
			}
		}
	}
	expect.Equal(t, "records after the last pass", n, keys)
}

func TestClean_a_failure_before_the_swap_leaves_the_log_as_it_was(t *testing.T) {
	for _, kind := range []vfs.OpKind{vfs.OpWrite, vfs.OpSync} {
		t.Run(kind.String(), func(t *testing.T) {
			l := openClean(t, cleanConfig())
			l.put(kv{"a", "1"})
			l.put(kv{"a", "2"})
			l.newSegment()
			testkit.Check(t, l.Sync())

			l.fs.(*vfs.Mem).SetFault(vfs.FailWhere(func(op vfs.Op) bool {
				return op.Kind == kind &&
					strings.Contains(op.Name, suffixCleaned)
			}, errBoom))
			_, err := l.Clean(CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1<<20, 0.9)})
			expect.RequireErrorIs(t, "compaction", err, errBoom)

			l.fs.(*vfs.Mem).SetFault(nil)
			expect.RequireNoError(t, "Log.Err after the failed compaction", l.Err())
			l.want("0-0 0:a=1", "1-1 1:a=2")
			l.compact()
			l.want("1-1 1:a=2")
		})
	}
}

// A batch that was accepted under a higher max.decompressed.message.bytes isn't treated as corrupt.
func TestClean_compacts_a_batch_above_the_current_decompression_limit(t *testing.T) {
	testkit.Slow(t)
	testkit.SlowInRace(t)
	l := openClean(t, cleanConfig())
	cfg := l.Config()
	cfg.MaxDecompressedBytes = 100 << 20
	l.SetConfig(cfg)
	for range 2 {
		l.send(send{records: []kv{{"k", strings.Repeat("v", 65<<20)}}, codec: batch.Zstd})
	}
	l.newSegment()
	l.SetConfig(cleanConfig())

	r := l.compact()
	expect.Equal(t, "records read", r.RecordsRead, 2)
	expect.Equal(t, "records kept", r.RecordsKept, 1)
}
