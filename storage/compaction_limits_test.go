package storage

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// keyedLog returns a compacted log with one closed segment for each string, and one batch for each of its letters.
// The timestamp of a record is 10 times its offset, plus 10.
func keyedLog(t *testing.T, segments ...string) *observedLog {
	o := newObservedLog(t, configWith(func(c *LogConfig) { c.Compact, c.Delete, c.IndexIntervalBytes = true, false, 0 }))
	for _, keys := range segments {
		for _, key := range []byte(keys) {
			offset := o.LogEndOffset()
			testkit.Must(o.AppendAsFollower(testNow,
				batch.NewBuilder().SetBaseOffset(offset).Append(10*offset+10, []byte{key}, []byte("v")).Build()))
		}
		o.rollSegment()
	}
	o.SetHighWatermark(o.LogEndOffset())
	return o
}

func (o *observedLog) changeConfig(change func(*LogConfig)) {
	cfg := o.Config()
	change(&cfg)
	o.SetConfig(cfg)
}

func TestCleanState_StopsAtTheHighWatermarkAndFollowsTheCompactionLags(t *testing.T) {
	const never = math.MaxInt64
	sections := func(firstDirty, firstUncleanable, clean, cleanable, overdue int64) CleanState {
		return CleanState{FirstDirty: firstDirty, FirstUncleanable: firstUncleanable, CleanBytes: clean,
			CleanableBytes: cleanable, OverdueMillis: overdue}
	}
	for _, c := range []struct {
		firstDirty, high, minLag, maxLag int64
		want                             CleanState // in batches instead of bytes
	}{
		{0, 6, 0, never, sections(0, 6, 0, 6, 0)}, {2, 5, 0, never, sections(2, 4, 2, 2, 0)},
		{6, 6, 0, 1, sections(6, 6, 6, 0, 0)}, {7, 6, 0, never, sections(0, 6, 0, 6, 0)},
		{3, 3, 0, 1, sections(3, 3, 2, 0, 0)}, {0, 6, 15, never, sections(0, 4, 0, 4, 0)},
		{0, 6, 16, never, sections(0, 2, 0, 2, 0)}, {2, 6, 0, 20, sections(2, 6, 2, 4, 5)},
		{2, 6, 0, 25, sections(2, 6, 2, 4, 0)},
	} {
		o := keyedLog(t, "ab", "cd", "ef")
		o.changeConfig(func(cfg *LogConfig) { cfg.MinCompactionLagMillis, cfg.MaxCompactionLagMillis = c.minLag, c.maxLag })
		o.reopen(true)
		o.firstDirty.Store(c.firstDirty)
		o.SetHighWatermark(c.high)
		c.want.CleanBytes, c.want.CleanableBytes = c.want.CleanBytes*recordBytes, c.want.CleanableBytes*recordBytes
		got := testkit.Must(o.CleanState(55))
		c.want.RolledEarly, c.want.HasExpired = got.RolledEarly, got.HasExpired // these have tests of their own
		expect.Equal(t, fmt.Sprintf("CleanState for %+v", c), got, c.want)
	}

	for state, due := range map[CleanState]bool{{CleanBytes: 5, CleanableBytes: 5}: false,
		{CleanBytes: 5, CleanableBytes: 6}:                   true,
		{CleanBytes: 9, CleanableBytes: 1, OverdueMillis: 1}: true, {OverdueMillis: 1}: false} {
		expect.Equal(t, fmt.Sprintf("a compaction is due in the state %+v", state),
			state.Due(DefaultLogConfig().MinCleanableRatio), due)
	}
}

func TestClean_ReportsWhatItReadAndWrote(t *testing.T) {
	o := keyedLog(t, "aba", "cbd")
	counted, throttled := o.dataDir.Load().bytes.Load(), 0
	request := CleanRequest{NowMillis: testNow, Keys: tinyMap(3), Throttle: func(n int) (bool, error) {
		throttled += n
		return n > 0, nil
	}}

	expect.Equal(t, "result of a compaction that fills the map", testkit.Must(o.Clean(request)), CleanResult{
		FirstDirty: 0, CleanedTo: 5, MapBytesRead: 6 * recordBytes, BytesRead: 6 * recordBytes, BytesWritten: 4 * recordBytes,
		RecordsRead: 6, RecordsKept: 4, SegmentsRead: 2, SegmentsKept: 1, Keys: 3, MapFull: true,
	})
	expect.Equal(t, "throttled bytes", int64(throttled), 16*recordBytes)
	o.wantIndexesOf(0)
	expect.Equal(t, "bytes on disk", o.DiskBytes(), bytesInFiles(o.Log, ""))
	expect.Equal(t, "bytes added to the data directory", o.dataDir.Load().bytes.Load()-counted,
		4*recordBytes+3*(offsetEntrySize+timeEntrySize))
	expect.Equal(t, "removal of the old files is due before the delay", o.RemovalDue(testNow+59_999), false)
	expect.Equal(t, "removal of the old files is due after the delay", o.RemovalDue(testNow+60_000), true)

	expect.Equal(t, "result of the compaction of the rest", testkit.Must(o.Clean(request)), CleanResult{
		FirstDirty: 5, CleanedTo: 6, MapBytesRead: recordBytes, BytesRead: 4 * recordBytes,
		RecordsRead: 4, RecordsKept: 4, SegmentsRead: 1, SegmentsKept: 1, Keys: 1,
	})

	o.replicateEach(0)
	request.Keys = tinyMap(3)
	expect.Equal(t, "result without dirty segments", testkit.Must(o.Clean(request)),
		CleanResult{FirstDirty: 6, CleanedTo: 6})
	expect.Equal(t, "durable end offset", o.DurableEndOffset(), 6)
	expect.Equal(t, "checkpoints", o.checkpoints, []string{"dirty 5", "dirty 6"})
	expect.Equal(t, "compaction reach", o.CompactionReach(), 6)
	expect.Equal(t, "transaction indexes", files(t, o.mem, suffixTxns), nil)
	o.wantNoReaders()
}

func TestClean_MergesSegmentsUpToEachLimit(t *testing.T) {
	size := int(recordBytes)
	for _, c := range []struct {
		segmentBytes, indexBytes int
		want                     []int64
	}{
		{6 * size, 1000, []int64{0, 6, 9}}, {6*size - 1, 1000, []int64{0, 3, 6, 9}}, {1, 1, []int64{0, 3, 6, 9}},
		{1 << 20, 4 * timeEntrySize, []int64{0, 6, 9}}, {1 << 20, 4*timeEntrySize - 1, []int64{0, 3, 6, 9}},
	} {
		o := keyedLog(t, "abc", "def", "ghi")
		o.changeConfig(func(cfg *LogConfig) { cfg.SegmentBytes, cfg.SegmentIndexBytes = c.segmentBytes, c.indexBytes })
		testkit.Must(o.Clean(CleanRequest{NowMillis: testNow, Keys: tinyMap(20)}))
		expect.Equal(t, fmt.Sprintf("segments with segment.bytes %d and segment.index.bytes %d", c.segmentBytes,
			c.indexBytes), segmentsOf(o.Log), c.want)
	}

	for _, c := range []struct {
		last       int64
		indexBytes int
		segments   int
	}{
		{100 + MaxRelativeOffset, 1000, 2}, {101 + MaxRelativeOffset, 1000, 3},
		{200, 6 * offsetEntrySize, 2}, {200, 6*offsetEntrySize - 1, 3},
	} {
		o := keyedLog(t)
		testkit.Check(t, o.Reset(100))
		o.replicateEach(0, 0, 0, 0, 0, 0, 0)
		o.rollSegment()
		o.replicate(c.last, 1, 0, 0)
		o.rollSegment()
		o.SetHighWatermark(o.LogEndOffset())
		o.changeConfig(func(cfg *LogConfig) { cfg.SegmentIndexBytes = c.indexBytes })
		testkit.Must(o.Clean(CleanRequest{NowMillis: testNow, Keys: tinyMap(20)}))
		expect.Equal(t, fmt.Sprintf("segments with the last offset %d and segment.index.bytes %d", c.last, c.indexBytes),
			len(segmentsOf(o.Log)), c.segments)
	}
}

func TestClean_CopiesAnUnchangedPrefixThatExceedsItsBuffer(t *testing.T) {
	l := openClean(t, cleanConfig())
	for i, size := range []int{3000, 3000, 3000, 1, 3000, 5000, 3000} {
		l.put(kv{fmt.Sprint(i), strings.Repeat("v", size)})
	}
	l.put(kv{"3", "new"})
	l.newSegment()
	want := slices.Delete(readStored(t, l.Log, 1<<20), 3, 4)

	largest := int64(0)
	l.fs.(*vfs.Mem).SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && op.Len != int64(want[4].Size()) {
			largest = max(largest, op.Len)
		}
		return nil
	})
	testkit.Must(l.Clean(CleanRequest{NowMillis: testNow, Keys: tinyMap(20), BufferBytes: 1}))
	expect.Equal(t, "batches after the compaction", readStored(t, l.Log, 1<<20), want)
	expect.Equal(t, "largest write, except that of the oversized batch", largest, minCleanBuffer)
}

func TestClean_EndsWhenItsSegmentsChange(t *testing.T) {
	drop := func(n int) func(*Log) error {
		return func(l *Log) error { _, _, err := l.DropOldest(testNow, 9, n); return err }
	}
	for name, c := range map[string]struct {
		meddle func(*Log) error
		want   error
	}{
		"truncated":                   {func(l *Log) error { return l.TruncateTo(5) }, ErrCleaningAborted},
		"moved":                       {func(l *Log) error { NewCopy(l, false); return nil }, ErrCleaningAborted},
		"closed":                      {func(l *Log) error { return l.close(testNow) }, ErrClosed},
		"a part of the group is gone": {drop(1), ErrCleaningAborted},
		"the group is gone":           {drop(2), nil},
		"all groups are gone":         {drop(3), nil},
	} {
		o := keyedLog(t, "aa", "bb", "cc")
		o.changeConfig(func(cfg *LogConfig) { cfg.SegmentBytes = 4 * int(recordBytes) })
		steps := 0
		_, err := o.Clean(CleanRequest{NowMillis: testNow, Keys: tinyMap(20), Throttle: func(int) (bool, error) {
			if steps++; steps == 4 { // the map is complete
				testkit.Check(t, c.meddle(o.Log))
			}
			return false, nil
		}})
		expect.ErrorIs(t, name+": compaction", err, c.want)
		expect.Equal(t, name+": leftover .cleaned files", files(t, o.mem, suffixCleaned), nil)
	}
}

func TestOffsetMap_GrowsWithinItsLimits(t *testing.T) {
	for _, c := range []struct {
		slots             int64
		loadFactor        float64
		first, last, keys int
	}{{0, 0, 1024, 1024, 102}, {0, math.NaN(), 1024, 1024, 102}, {0, 2, 1024, 1024, 1013}, {2048, 0.5, 1024, 2048, 1024}} {
		t.Run(fmt.Sprintf("%d slots, load factor %v", c.slots, c.loadFactor), func(t *testing.T) {
			m := NewOffsetMap(c.slots*offsetMapSlotBytes*3/2, c.loadFactor)
			m.Reset(5)
			first, keys := len(m.slots), 0
			for ; keys < 5000 && m.put(keyHash{low: math.MaxUint64 - uint64(keys)}, 5+maxMapSpan-int64(keys)); keys++ {
				wantGrown := keys >= 768 && c.last > c.first
				if grown := len(m.slots) > first; grown != wantGrown {
					t.Fatalf("the map has grown at %d keys: got %t (%d slots), want %t", keys+1, grown, len(m.slots), wantGrown)
				}
			}
			expect.Equal(t, "initial slots", first, c.first)
			expect.Equal(t, "final slots", len(m.slots), c.last)
			expect.Equal(t, "keys that fit", keys, c.keys)
			expect.Equal(t, "offset of the first key", m.latest(keyHash{low: math.MaxUint64}), 5+maxMapSpan)
			expect.Equal(t, "offset of a key that shares half of its hash", m.latest(keyHash{math.MaxUint64, 1 << 63}), -1)
		})
	}
}
