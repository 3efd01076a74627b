package storage

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestTimestamps_LOFF_03_04_05_lookup_equals_a_scan(t *testing.T) {
	for _, codec := range []batch.Codec{batch.None, batch.Gzip, batch.Snappy, batch.LZ4, batch.Zstd} {
		for _, order := range []string{"rising", "falling", "mixed", "equal", "none"} {
			t.Run(fmt.Sprintf("%v/%s", codec, order), func(t *testing.T) {
				cfg := testConfig()
				cfg.SegmentBytes = 2000
				l := openTest(t, testDirFS(t), cfg, OpenOptions{})
				type rec struct{ ts, offset int64 }
				var all []rec
				for i := range 40 {
					p := produce{n: 3, size: 80, codec: codec, step: 7}
					switch order {
					case "rising":
						p.ts = testNow + int64(i)*10
					case "falling":
						p.ts = testNow - int64(i)*10
					case "mixed":
						p.ts = testNow + int64(i*37%50)*10
						p.step = int64(i%3) * -4
					case "equal":
						p.ts, p.step = testNow, 0
					case "none":
						p.ts, p.step = -1, 0
					}
					info, err := appendAsLeader(l, testNow, int32(i/15), OriginClient, p.batch())
					testkit.Check(t, err)
					for j := range int64(3) {
						all = append(all, rec{p.ts + j*p.step, info.FirstOffset + j})
					}
				}

				check := func(when string, l *Log) {
					t.Helper()
					for _, start := range []int64{l.LogStartOffset(), 50} {
						testkit.Check(t, l.AdvanceLogStart(start))
						for ts := testNow - 450; ts < testNow+560; ts += 13 {
							want := TimestampOffset{Offset: -1, TimestampMillis: -1, LeaderEpoch: -1}
							for _, r := range all {
								if r.ts >= ts && r.offset >= start {
									want = TimestampOffset{Offset: r.offset, TimestampMillis: r.ts, LeaderEpoch: int32(r.offset / 45)}
									break
								}
							}
							what := fmt.Sprintf("record for the time %+d from offset %d %s", ts-testNow, start, when)
							expect.RequireEqual(t, what, mustFindTimestamp(t, l, ts, l.LogEndOffset()), want)
							if want.Offset >= 0 {
								expect.RequireEqual(t, "offset of the "+what+", if it is at the bound",
									mustFindTimestamp(t, l, ts, want.Offset).Offset, -1)
							}
						}

						newest := rec{-1, -1}
						for _, r := range all {
							if r.ts > newest.ts {
								newest = r
							}
						}
						got := mustFindMaxTimestamp(t, l, l.LogEndOffset())
						expect.RequireEqual(t, "record with the max timestamp "+when, rec{got.TimestampMillis, got.Offset}, newest)
						if newest.offset >= 0 {
							got := mustFindMaxTimestamp(t, l, newest.offset)
							expect.RequireEqual(t, "record with the max timestamp at the bound "+when, rec{got.TimestampMillis, got.Offset},
								rec{-1, -1})
						}
					}
				}
				check("before a restart", l)
				check("after restarts", reopenCrashed(t, reopenClean(t, l)))
			})
		}
	}
}

// countingFS counts the bytes that are read from .log files.
type countingFS struct {
	vfs.FS
	bytes *atomic.Int64
}

type countingFile struct {
	vfs.File
	bytes *atomic.Int64
}

func (c countingFS) Open(name string, flag int) (vfs.File, error) {
	f, err := c.FS.Open(name, flag)
	if err != nil || !strings.HasSuffix(name, suffixLog) {
		return f, err
	}
	return countingFile{f, c.bytes}, nil
}

func (c countingFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := c.File.ReadAt(p, off)
	c.bytes.Add(int64(n))
	return n, err
}

// A lookup reads only a part of one segment, however long the log is. That also holds after lost indexes were rebuilt.
func TestTimestamps_LOG_18_a_lookup_does_not_scan_the_log(t *testing.T) {
	fsys := countingFS{testDirFS(t), new(atomic.Int64)}
	cfg := testConfig()
	cfg.SegmentBytes, cfg.IndexIntervalBytes = 500_000, 4096
	l := openTest(t, fsys, cfg, OpenOptions{})
	const batches = 2000
	for i := range int64(batches) {
		mustAppend(t, l, produce{size: 500, ts: testNow + i*10})
	}

	most := func(l *Log) (read int64) {
		t.Helper()
		for i := int64(0); i < batches; i += 97 {
			before := fsys.bytes.Load()
			got, err := l.OffsetForTimestamp(testNow+i*10-5, batches)
			expect.RequireNoError(t, fmt.Sprintf("lookup of record %d", i), err)
			expect.RequireEqual(t, fmt.Sprintf("offset for a time just before record %d", i), got.Offset, i)
			read = max(read, fsys.bytes.Load()-before)
		}
		return read
	}

	const limit = 100_000 // the log has 1.1 MB, in segments of 500 KB
	if n := most(l); n > limit {
		t.Errorf("bytes that a lookup reads: got %d, want at most %d", n, limit)
	}

	testkit.Check(t, l.Close(testNow))
	for _, suffix := range []string{suffixIndex, suffixTimes} {
		for _, name := range files(t, fsys, suffix) {
			testkit.Check(t, fsys.Remove(name))
		}
	}
	l = openTest(t, fsys, cfg, OpenOptions{CleanShutdown: true})
	most(l) // rebuilds the indexes
	if n := most(l); n > limit {
		t.Errorf("bytes that a lookup reads with rebuilt indexes: got %d, want at most %d", n, limit)
	}
	expect.Equal(t, "time indexes, one for each segment", len(files(t, fsys, suffixTimes)), len(segmentsOf(l)))
}

func TestMaxTimestamp_LOFF_05_still_finds_a_record_after_DeleteRecords_has_emptied_the_log(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	expect.RequireEqual(t, "offset of the max timestamp in a new log", mustFindMaxTimestamp(t, l, 0).Offset, -1)

	mustAppend(t, l, produce{n: 2, step: 5})
	testkit.Check(t, l.AdvanceLogStart(2))
	got := mustFindMaxTimestamp(t, l, 2)
	expect.Equal(t, "offset of the max timestamp after DeleteRecords", got.Offset, 1)
	expect.Equal(t, "max timestamp after DeleteRecords", got.TimestampMillis, testNow+5)
}

func TestEpochs_LOFF_13_14_map_to_offsets_and_are_written_with_their_first_record(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	for _, e := range []int32{0, 0, 2, 2, 2, 5} {
		testkit.Check(t, l.AssignEpoch(e))
		if _, err := appendAsLeader(l, testNow, e, OriginClient, produce{n: 2}.batch()); err != nil {
			t.Fatal(err)
		}
	}

	for when, l := range map[string]*Log{"before a crash": l, "after a crash": reopenCrashed(t, l)} {
		for _, c := range []struct {
			epoch int32
			want  EpochEnd
		}{{-1, EpochEnd{-1, -1}}, {0, EpochEnd{0, 4}}, {1, EpochEnd{0, 4}}, {2, EpochEnd{2, 10}}, {3, EpochEnd{2, 10}},
			{4, EpochEnd{2, 10}},
			{5, EpochEnd{5, 12}}, {6, EpochEnd{-1, -1}}} {
			expect.Equal(t, fmt.Sprintf("end of epoch %d %s", c.epoch, when), l.EndOffsetForEpoch(c.epoch), c.want)
		}
		for offset, want := range map[int64]int32{0: 0, 3: 0, 4: 2, 9: 2, 10: 5, 12: 5} {
			expect.Equal(t, fmt.Sprintf("epoch of offset %d %s", offset, when), l.EpochOf(offset), want)
		}
	}

	// An epoch without records is replaced by the next one, and isn't written to the file.
	testkit.Check(t, l.Sync())
	testkit.Check(t, l.AssignEpoch(7))
	testkit.Check(t, l.AssignEpoch(8))
	expect.RequireEqual(t, "leader epochs after two idle ones", l.epochs.load(),
		[]epochEntry{{0, 0}, {2, 4}, {5, 10}, {8, 12}})
	testkit.Check(t, l.Sync())
	const checkpoint = "/data/t-0/leader-epoch-checkpoint"
	expect.RequireEqual(t, "checkpoint with an idle epoch", string(slurp(t, l.fs, checkpoint)), "0\n3\n0 0\n2 4\n5 10\n")

	// With its first record the epoch is written to the file, before the recovery point passes that record.
	if _, err := appendAsLeader(l, testNow, 8, OriginClient, produce{}.batch()); err != nil {
		t.Fatal(err)
	}
	testkit.Check(t, l.Sync())
	expect.RequireEqual(t, "checkpoint after the epoch's first record", string(slurp(t, l.fs, checkpoint)),
		"0\n4\n0 0\n2 4\n5 10\n8 12\n")
}

// If the leader epoch file is missing, startup warns only if the file had been durable: not after a crash before the
// first sync, and not if a follower's log was truncated to its beginning.
func TestEpochs_a_missing_file_is_reported_where_there_should_be_one(t *testing.T) {
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	mustAppend(t, l, produce{})
	testkit.Check(t, l.TruncateTo(0))
	mustAppend(t, l, produce{})
	var told strings.Builder
	l = openTest(t, fsys, testConfig(), OpenOptions{Logger: slog.New(slog.NewTextHandler(&told, nil))})
	expect.Equal(t, "log messages after a truncation to the beginning", told.String(), "")
	expect.Equal(t, "latest leader epoch after a truncation to the beginning", l.LatestEpoch(), 0)

	for _, synced := range []bool{false, true} {
		fsys := testDirFS(t)
		l := openTest(t, fsys, testConfig(), OpenOptions{})
		mustAppend(t, l, produce{})
		if synced {
			testkit.Check(t, l.Sync())
			testkit.Check(t, fsys.Remove("/data/t-0/"+leaderEpochFile))
		}
		var told strings.Builder
		l = openTest(t, fsys, testConfig(),
			OpenOptions{RecoveryPoint: l.DurableEndOffset(), Logger: slog.New(slog.NewTextHandler(&told, nil))})
		expect.Equal(t, fmt.Sprintf("the log messages %q mention the checkpoint", told.String()),
			strings.Contains(told.String(), "leader epoch checkpoint"), synced)
		expect.Equal(t, fmt.Sprintf("latest leader epoch (synced: %t)", synced), l.LatestEpoch(), 0)
	}
}

// A leader has epochs without records between others, with syncs and crashes at any point. The epochs are the same as
// if each had been written immediately.
func TestEpochs_LOFF_13_idle_epochs_leave_no_trace_whenever_the_log_syncs_or_crashes(t *testing.T) {
	for crashes := range 1 << 5 {
		for syncs := range 1 << 5 {
			l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
			want := []epochEntry{}
			for step, epoch := range []int32{0, 3, 3, 6, 7} { // steps 1 and 3 append no record
				testkit.Check(t, l.AssignEpoch(epoch))
				if step%2 == 0 {
					if n := len(want); n == 0 || want[n-1].epoch < epoch {
						want = append(want, epochEntry{epoch, l.LogEndOffset()})
					}
					if _, err := appendAsLeader(l, testNow, epoch, OriginClient, produce{n: 2}.batch()); err != nil {
						t.Fatal(err)
					}
				}
				if syncs>>step&1 == 1 {
					testkit.Check(t, l.Sync())
				}
				if crashes>>step&1 == 1 {
					l = reopenCrashed(t, l)
				}
			}
			expect.RequireEqual(t, fmt.Sprintf("leader epochs with crashes at the steps %05b and syncs at %05b", crashes,
				syncs), l.epochs.load(), want)
		}
	}
}
