package storage

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// consumeAll reads a log as a read_committed consumer would.
func consumeAll(t *testing.T, l *Log, upTo int64) (all []batch.Header) {
	t.Helper()
	for offset := l.LogStartOffset(); offset < upTo; {
		r := testkit.Must(l.ReadAsConsumer(offset, upTo, 1<<20, true))
		if r.Bytes == 0 {
			t.Fatalf("read at offset %d: got no bytes, so the consumer is stalled; want a batch", offset)
		}
		mustListAborted(t, l, offset, r.Next)
		all = append(all, headersOf(t, testkit.Must(r.Copy()))...)
		r.Release()
		offset = all[len(all)-1].NextOffset()
	}
	return all
}

func TestLosses_AreSkippedUntilTheyAreRepaired(t *testing.T) {
	for _, f := range segmentFaults {
		for i := range 3 {
			t.Run(fmt.Sprint(f.name, " ", i), func(t *testing.T) {
				l, good, hole := openDamaged(t, f, i)
				absent, bytes := l.Integrity().Absent()
				expect.Equal(t, fmt.Sprintf("Absent reports a loss (%v, %d bytes)", absent, bytes), len(absent) > 0 && bytes > 0,
					f.atOpen)

				l.Integrity().SetLosses([]Loss{{OffsetRange: hole}})
				want := slices.DeleteFunc(readAll(t, good, 1<<20), func(h batch.Header) bool {
					return hole.Start <= h.BaseOffset && h.BaseOffset < hole.End
				})
				expect.Equal(t, "batches that a consumer gets", consumeAll(t, l, l.LogEndOffset()), want)
				expect.Equal(t, "first surviving offset", l.Integrity().FirstSurvivingOffset(), want[0].BaseOffset)
				mustFindTimestamp(t, l, 0, l.LogEndOffset())
				mustFindMaxTimestamp(t, l, l.LogEndOffset())
				upToHole := consumeAll(t, l, hole.End)
				expect.Equal(t, "records in the batch that stands in for the loss", upToHole[len(upToHole)-1].NumRecords, 0)
				_, err := l.Read(hole.Start, hole.End, 1, true)
				expect.ErrorIs(t, "a backup's read", err, ErrDamaged)

				testkit.Check(t, l.Repair(repairFrom(good)))
				wantSameState(t, l, good)
				expect.Equal(t, "batches that a consumer gets after the repair", consumeAll(t, l, l.LogEndOffset()),
					readAll(t, good, 1<<20))
			})
		}
	}
}

func TestLosses_CompactionContinuesAfterThemAndKeepsTombstones(t *testing.T) {
	cfg := testConfig()
	cfg.Compact, cfg.DeleteRetentionMillis = true, 0
	fsys := testDirFS(t)
	l := openTest(t, fsys, cfg, OpenOptions{})
	write := func(key string, value []byte) {
		b := testkit.Must(batch.Parse(batch.NewBuilder().Append(testNow, []byte(key), value).Build()))
		testkit.Must(l.AppendAsLeader(LeaderAppend{NowMillis: testNow, Batch: b}))
		testkit.Must(l.RollActive(testNow, 1))
	}
	compactTwice := func() (offsets []int64) {
		for i := range int64(2) {
			write("b", []byte("v"))
			l.SetHighWatermark(l.LogEndOffset())
			testkit.Must(l.Clean(CleanRequest{NowMillis: testNow + i, Keys: tinyMap(9)}))
		}
		for _, h := range consumeAll(t, l, l.LogEndOffset()) {
			if h.NumRecords > 0 {
				offsets = append(offsets, h.BaseOffset)
			}
		}
		return offsets
	}

	write("a", []byte("v"))
	write("lost", []byte("v"))
	write("a", nil)
	testkit.Check(t, l.Close(testNow))
	hole := applyFault(t, fsys, removeSegment, 1)
	l = openTest(t, fsys, cfg, OpenOptions{CleanShutdown: true})
	l.Integrity().SetLosses([]Loss{{OffsetRange: hole}})
	expect.Equal(t, "offsets that compaction leaves before the loss is acknowledged", compactTwice(), []int64{0, 2, 4})
	wantDamaged(t, l, hole)

	l.Integrity().SetLosses([]Loss{{OffsetRange: hole, Acknowledged: true}})
	testkit.Check(t, l.GiveUp([]OffsetRange{hole}, testNow))
	expect.Equal(t, "offsets that compaction leaves after the loss is given up", compactTwice(), []int64{6})
}

func TestReject_StopsNoConsumerAndWithdrawsNothingWithoutItsReplacement(t *testing.T) {
	partial, l, hole := openDamaged(t, corruptRecords, 1)
	want := readAll(t, l, 1<<20)
	before := OffsetRange{Start: hole.Start - 1, End: hole.End}
	testkit.Check(t, l.Reject(testkit.Must(l.Fingerprints(before)).Batches[0], testNow))
	testkit.Check(t, l.Repair(repairFrom(partial)))
	expect.Equal(t, "batches that a consumer gets", consumeAll(t, l, l.LogEndOffset()), want)
	_, err := l.ReadAsFollower(hole.Start, hole.End, 1, true)
	expect.ErrorIs(t, "a follower's read", err, ErrDamaged)
}

func TestRetention_DoesNotWaitForARemovedFileToBeRestored(t *testing.T) {
	cfg := testConfig()
	cfg.RetentionMillis, cfg.RetentionBytes = -1, 1
	l := openTest(t, testDirFS(t), cfg, OpenOptions{Replica: true})
	workload(t, l)
	removed := applyFault(t, l.fs, removeSegment, 0)
	l.CheckFiles()
	expect.Equal(t, "the log has suspect segments", l.Integrity().HasSuspects(), true)
	mustRetain(t, l, testNow, l.LogEndOffset())
	if start := l.LogStartOffset(); start <= removed.End {
		t.Errorf("log start offset after retention: got %d, want more than %d, the end of the removed segment", start,
			removed.End)
	}
}
