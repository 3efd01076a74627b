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

func TestRoll_HappensAtTheLimitsAndNotBefore(t *testing.T) {
	for name, c := range map[string]struct {
		change     func(*LogConfig)
		timestamps []int64
		want       []int64
	}{
		"size": {func(c *LogConfig) { c.SegmentBytes = 2 * int(recordBytes) }, []int64{0, 0, 0},
			[]int64{0, 2}},
		"offset index": {func(c *LogConfig) {
			c.SegmentIndexBytes, c.IndexIntervalBytes = 36, 0
		}, make([]int64, 6), []int64{0, 5}},
		"time index": {func(c *LogConfig) {
			c.SegmentIndexBytes, c.IndexIntervalBytes = 36, 0
		}, []int64{0, 1, 2, 3}, []int64{0, 3}},
		"compaction lag": {func(c *LogConfig) {
			c.Compact, c.MaxCompactionLagMillis = true, 5
		}, []int64{0, 5, 6}, []int64{0, 2}},
		"lag without compaction": {func(c *LogConfig) { c.MaxCompactionLagMillis = 5 }, []int64{0, 6}, []int64{0}},
		"compaction without lag": {func(c *LogConfig) {
			c.Compact, c.MaxCompactionLagMillis = true, 0
		}, []int64{0, 6}, []int64{0}},
	} {
		o := newObservedLog(t, configWith(c.change))
		o.replicateEach(c.timestamps...)
		expect.Equal(t, "segments with a limit on "+name, segmentsOf(o.Log), c.want)
	}

	o := indexedLog(t, 0)
	o.replicate(100+MaxRelativeOffset, 1, 0, 0)
	o.replicate(101+2*MaxRelativeOffset, 1, 0, 0)
	o.replicate(103+3*MaxRelativeOffset, 1, 0, 0)
	expect.Equal(t, "segments with offsets that overflow an index entry", segmentsOf(o.Log),
		[]int64{100, 101 + MaxRelativeOffset, 103 + 3*MaxRelativeOffset})
}

func TestAppendAsFollower_ChecksAllBatchesFirst(t *testing.T) {
	at := func(offsets ...int64) (b []byte) {
		for _, offset := range offsets {
			b = append(b, leaderBatch(offset, 0, produce{})...)
		}
		return b
	}
	for name, c := range map[string]struct {
		records []byte
		want    error
		end     int64
	}{
		"a repeated offset":          {at(5, 5), errUnexpectedOffset, 0},
		"the widest span of offsets": {at(5, 5+MaxRelativeOffset), nil, 6 + MaxRelativeOffset},
		"too wide a span of offsets": {at(5, 6+MaxRelativeOffset), ErrCorruptMessage, 0},
		"a partial last batch":       {at(5, 6)[:100], nil, 6},
		"a negative offset":          {at(-1), ErrCorruptMessage, 0},
	} {
		o := newObservedLog(t, DefaultLogConfig())
		_, err := o.AppendAsFollower(testNow, c.records)
		expect.ErrorIs(t, "append with "+name, err, c.want)
		expect.Equal(t, "log end offset after an append with "+name, o.LogEndOffset(), c.end)
	}
}

func TestAppendBatches_WritesConsecutiveBatchesThatFitTogether(t *testing.T) {
	one := produce{n: 2, size: 50}
	size := len(one.batch())
	for name, c := range map[string]struct {
		batches      []produce
		segmentBytes int
		want         []int
	}{
		"without producers": {[]produce{one, one, one}, 4 * size, []int{3}},
		"a full segment":    {[]produce{one, one, one}, 4*size - 1, []int{2, 1}},
		"a batch each":      {[]produce{one, one}, size, []int{1, 1}},
		"one producer":      {[]produce{idem(1, 0, 0, 2), idem(1, 0, 2, 2), idem(1, 0, 9, 2)}, 1 << 20, []int{2}},
		"other producers":   {[]produce{idem(1, 0, 0, 2), idem(2, 0, 2, 2), idem(2, 1, 4, 2)}, 1 << 20, []int{1, 1}},
		"a transaction": {[]produce{idem(1, 0, 0, 2), {producer: true, pid: 1, seq: 2, txn: true, n: 2, size: 50}},
			1 << 20, []int{1, 1}},
	} {
		o := newObservedLog(t, configWith(func(cfg *LogConfig) { cfg.SegmentBytes = c.segmentBytes }))
		mustAppend(t, o.Log, one)
		var appends []LeaderAppend
		for _, p := range c.batches {
			appends = append(appends, LeaderAppend{NowMillis: testNow, Batch: testkit.Must(batch.Parse(p.batch()))})
		}

		var runs []int
		batches, done := make([]validatedBatch, len(appends)), make([]Appended, len(appends))
		for i := range appends {
			testkit.Check(t, o.validateBatch(&appends[i], o.cfg.Load(), &batches[i]))
		}
		o.mu.Lock()
		for i := 0; i < len(appends); {
			n := o.appendRun(&appends[i], o.cfg.Load(), batches[i:], done[i:])
			if done[i].Err == nil {
				runs = append(runs, n)
			}
			i += n
		}
		o.mu.Unlock()
		expect.Equal(t, name+": batches in each write", runs, c.want)
	}
}

func TestAppendBatches_RollsBeforeARelativeOffsetOverflows(t *testing.T) {
	for left, base := range map[int64]int64{2: 1, 3: 4, 5: 4, 6: 7, 8: 7} { // offsets that the segment has left
		o := indexedLog(t)
		last := 100 + MaxRelativeOffset - left
		o.replicate(last, 1, 0, testNow)
		var appends []LeaderAppend
		for range 3 {
			appends = append(appends, LeaderAppend{NowMillis: testNow, Batch: testkit.Must(batch.Parse(produce{n: 3}.batch()))})
		}
		o.AppendBatches(appends, make([]Appended, len(appends)))
		expect.Equal(t, fmt.Sprintf("segments if the first has %d offsets left", left), segmentsOf(o.Log),
			[]int64{100, last + base})
	}
}

func TestRetention_DeletesAtTheLimitsAndNotBefore(t *testing.T) {
	for _, c := range []struct{ millis, bytes, start, now, want int64 }{
		{10, -1, 0, 9, 0}, {10, -1, 0, 10, 1}, {-1, 3 * recordBytes, 0, 0, 1}, {-1, 3*recordBytes + 1, 0, 0, 0},
		{-1, 0, 0, 0, 4}, {10, 2 * recordBytes, 0, 10, 2}, {10, 2*recordBytes + 1, 0, 10, 1}, {-1, -1, 2, 0, 2},
		{-1, -1, 4, 0, 3},
	} {
		o := newObservedLog(t, configWith(func(cfg *LogConfig) {
			cfg.RetentionMillis, cfg.RetentionBytes, cfg.SegmentBytes = c.millis, c.bytes, 1
		}))
		o.replicateEach(0, 5, 6, 7)
		testkit.Check(t, o.AdvanceLogStart(c.start))
		expect.Equal(t, fmt.Sprintf("deleted segments for %+v", c), int64(mustRetain(t, o.Log, c.now, 4)), c.want)
		expect.Equal(t, fmt.Sprintf("size of the log for %+v", c), o.Size(), (4-c.want)*recordBytes)
	}
}

func TestDropOldest_AccountsForTheBytesThatItDeletes(t *testing.T) {
	o := newObservedLog(t, configWith(func(c *LogConfig) { c.SegmentBytes = 1 }))
	o.replicateEach(0, 1, 2)
	counted := o.dataDir.Load().bytes.Load()
	segments, size, err := o.DropOldest(testNow, 3, 2)
	expect.ErrorIs(t, "DropOldest", err, nil)
	expect.Equal(t, "deleted segments", segments, 2)
	expect.Equal(t, "deleted bytes", size, 2*(recordBytes+timeEntrySize))

	testkit.Check(t, o.RemoveDeleted(testNow))
	expect.Equal(t, "bytes of the data directory before the deletion", counted, 3*recordBytes)
	expect.Equal(t, "bytes of the data directory after the removal", o.dataDir.Load().bytes.Load(), counted-size)
	expect.Equal(t, "DiskBytes after the removal", o.DiskBytes(), recordBytes)
}

func TestRetainLocal_DeletesCopiedSegmentsEvenWithoutSpaceToRoll(t *testing.T) {
	for cause, deleted := range map[error]int{syscall.ENOSPC: 3, syscall.EIO: 0} {
		l := tieredLog(t, TieringConfig{LocalRetentionBytes: -1})
		l.fs.(*vfs.Mem).SetFault(failingOps(vfs.OpCreate, suffixLog, cause))
		n, err := l.RetainLocal(testNow, 8, 8)
		when := fmt.Sprintf("if the roll fails with %q", cause)
		expect.Equal(t, "deleted segments "+when, n, deleted)
		expect.Equal(t, fmt.Sprintf("RetainLocal fails (%v) %s", err, when), err != nil, deleted == 0)
		expect.Equal(t, "local retention is still due "+when, l.OutlivedLocal(testNow, 8, 8), deleted > 0)
	}

	l := tieredLog(t, TieringConfig{LocalRetentionMillis: 1000, LocalRetentionBytes: -1})
	l.SetConfig(configWith(func(c *LogConfig) { c.FileDeleteDelayMillis = 5 }))
	expect.Equal(t, "local retention is due without tiering", l.OutlivedLocal(2*testNow, 8, 8), false)
	expect.Equal(t, "deleted segments without tiering", testkit.Must(l.RetainLocal(2*testNow, 8, 8)), 0)

	l.SetConfig(configWith(func(c *LogConfig) { c.FileDeleteDelayMillis, c.Tiering.Enabled = 5, true }))
	expect.Equal(t, "deleted segments with tiering", testkit.Must(l.RetainLocal(testNow, 8, 2)), 1)
	expect.Equal(t, "a removal is due before the delay", l.RemovalDue(testNow+4), false)
	expect.Equal(t, "a removal is due after the delay", l.RemovalDue(testNow+5), true)
}

func TestFileCache_ClosesSyncedFilesFirstAndNoneInUse(t *testing.T) {
	mem, cache := testDirFS(t), NewFileCache(2, 4)
	var logs []*Log
	open := func() (partitions []int32) {
		for _, l := range logs {
			if l.segments.current().active().handle.Load() != nil {
				partitions = append(partitions, l.tp.Partition)
			}
		}
		expect.Equal(t, "cached segments", len(cache.open), len(partitions))
		return partitions
	}
	add := func() *Log {
		tp := TopicPartition{"t", int32(len(logs))}
		logs = append(logs, testkit.Must(OpenLog(mem, "/data/"+tp.String(), tp, testID, testConfig(),
			OpenOptions{DataDir: dataDirWith(mem, cache)})))
		mustAppend(t, logs[tp.Partition], produce{})
		return logs[tp.Partition]
	}

	read := testkit.Must(add().Read(0, 1, 1<<20, true))
	testkit.Check(t, errors.Join(logs[0].Sync(), add().Sync()))
	add()
	expect.Equal(t, "partitions with open files at the soft limit", open(), []int32{0, 2})

	add()
	add()
	expect.Equal(t, "partitions with open files when several are unsynced", open(), []int32{0, 2, 3, 4})

	add()
	expect.Equal(t, "number of partitions with open files at the hard limit", len(open()), 4)
	expect.Equal(t, "first partition with open files, which is being read", open()[0], 0)

	read.Release()
	cache.drop(logs[5])
	expect.Equal(t, "number of partitions with open files after one is dropped", len(open()), 3)
	expect.Equal(t, "the dropped log has open files", slices.Contains(open(), 5), false)
}
