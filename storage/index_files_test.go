package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// wantedIndexes returns the index files that Kafka writes for a closed segment.
func wantedIndexes(base int64, headers []batch.Header, interval int) (offsets, times []byte) {
	pos, indexed, latest, written := 0, 0, timeEntry{timestamp: -1}, int64(-1)
	addTime := func() {
		if latest.timestamp > written {
			times, written = appendTimeEntries(times, []timeEntry{latest}), latest.timestamp
		}
	}
	for _, h := range headers {
		rel := int32(h.LastOffset() - base)
		if h.MaxTimestamp > latest.timestamp && h.NumRecords > 0 {
			latest = timeEntry{h.MaxTimestamp, rel}
		}
		if pos-indexed > interval {
			offsets, indexed = appendOffsetEntries(offsets, []offsetEntry{{rel, int32(pos)}}), pos
			addTime()
		}
		pos += h.Size()
	}
	addTime()
	return offsets, times
}

func (o *observedLog) wantIndexesOf(base int64) {
	o.t.Helper()
	offsets, times := wantedIndexes(base, headersOf(o.t, slurp(o.t, o.mem, o.fileName(base, suffixLog))),
		o.Config().IndexIntervalBytes)
	wantEqual(o.t, "offset index", string(slurp(o.t, o.mem, o.fileName(base, suffixIndex))), string(offsets))
	wantEqual(o.t, "time index", string(slurp(o.t, o.mem, o.fileName(base, suffixTimes))), string(times))
}

// indexedLog returns a log that starts at offset 100 and indexes every third batch.
func indexedLog(t *testing.T, timestamps ...int64) *observedLog {
	o := newObservedLog(t, configWith(func(c *LogConfig) { c.IndexIntervalBytes = 2 * int(recordBytes) }))
	testkit.Check(t, o.Reset(100))
	o.replicateEach(timestamps...)
	return o
}

func (o *observedLog) replicateEach(timestamps ...int64) {
	for _, timestamp := range timestamps {
		o.replicate(o.LogEndOffset(), 1, 0, timestamp)
	}
}

func TestIndexFiles_DependOnlyOnTheBatches(t *testing.T) {
	timestamps := []int64{0, 5, 5, 3, 4, 5, 5, 9, 2, 11, 11, 11, 11, 12}
	for name, interrupt := range map[string]func(*observedLog){
		"none":               func(*observedLog) {},
		"crash":              func(o *observedLog) { o.reopen(false) },
		"crash after a sync": func(o *observedLog) { testkit.Check(o.t, o.Sync()); o.reopen(false); o.reopen(false) },
		"truncation": func(o *observedLog) {
			o.replicateEach(99, 99, 99, 99)
			testkit.Check(o.t, o.TruncateTo(o.LogEndOffset()-4))
		},
	} {
		t.Run(name, func(t *testing.T) {
			for at := range timestamps {
				o := indexedLog(t, timestamps[:at]...)
				interrupt(o)
				o.replicateEach(timestamps[at:]...)
				wantEqual(t, "latest record", testkit.Must(o.MaxTimestamp(200)), TimestampOffset{113, 12, 0})
				o.rollSegment()
				if name == "none" || name == "truncation" {
					o.wantIndexesOf(100)
				}
				offsets, _ := wantedIndexes(100, readAll(t, o.Log, 1<<20), 2*int(recordBytes))
				wantEqual(t, "offset index", slurp(t, o.mem, o.fileName(100, suffixIndex)), offsets)
				_, _, err := o.view.Load().segments[0].readIndexes(o.Size())
				wantEqual(t, "index error and warnings", []any{err, o.takeWarnings()}, []any{nil, 0})
			}
		})
	}
}

func TestIndexFiles_ContinueAfterACleanRestart(t *testing.T) {
	timestamps := []int64{0, 5, 5, 3, 4, 5, 5, 9}
	for at := range timestamps {
		o := indexedLog(t, timestamps[:at]...)
		o.reopen(true)
		if at > 0 {
			want := min(at-1, 1)
			wantEqual(t, "latest record", testkit.Must(o.MaxTimestamp(200)).Offset, int64(100+want))
		}
		o.replicateEach(timestamps[at:]...)
		o.rollSegment()
		offsets, _ := wantedIndexes(100, readAll(t, o.Log, 1<<20), 2*int(recordBytes))
		wantEqual(t, "offset index", slurp(t, o.mem, o.fileName(100, suffixIndex)), offsets)
		wantEqual(t, "warnings", o.takeWarnings(), 0)
	}
}

func TestIndexFiles_AreRebuiltOnlyIfTheirLastEntryIsImpossible(t *testing.T) {
	size := int32(7 * recordBytes)
	offsets := func(e ...offsetEntry) []byte { return appendOffsetEntries(nil, e) }
	times := func(e ...timeEntry) []byte { return appendTimeEntries(nil, e) }
	for _, c := range []struct {
		suffix            string
		content           []byte
		rebuilt, readable bool
	}{
		{suffixIndex, nil, false, true}, {suffixIndex, []byte{1}, true, false},
		{suffixIndex, offsets(offsetEntry{0, 1}), false, true}, {suffixIndex, offsets(offsetEntry{-1, 1}), true, false},
		{suffixIndex, offsets(offsetEntry{1, 0}), true, false}, {suffixIndex, offsets(offsetEntry{1, size}), true, false},
		{suffixIndex, offsets(offsetEntry{1, size - 1}), false, true},
		{suffixIndex, offsets(offsetEntry{1, 5}, offsetEntry{1, 6}), false, false},
		{suffixIndex, offsets(offsetEntry{1, 5}, offsetEntry{2, 5}), false, false},
		{suffixTimes, nil, true, true}, {suffixTimes, make([]byte, 8), true, false},
		{suffixTimes, times(timeEntry{0, 0}), false, true}, {suffixTimes, times(timeEntry{4, 1}, timeEntry{}), true, false},
		{suffixTimes, times(timeEntry{4, 0}, timeEntry{5, 0}), false, false},
		{suffixTimes, times(timeEntry{0, 0}, timeEntry{0, 1}), false, false},
		{suffixTimes, times(timeEntry{0, 0}, timeEntry{1, 1}), false, true},
	} {
		o := indexedLog(t, 0, 0, 0, 0, 0, 0, 0)
		o.rollSegment()
		o.reopen(true)
		spit(t, o.mem, o.fileName(100, c.suffix), c.content)
		s := o.view.Load().segments[0]
		_, _, err := s.readIndexes(int64(size))
		testkit.Must(s.currentIndex())
		wantEqual(t, fmt.Sprintf("%s %v: rebuilt, readable", c.suffix, c.content),
			[]bool{o.takeWarnings() == 1, !errors.Is(err, errIndexCorrupt)}, []bool{c.rebuilt, c.readable})
		if c.rebuilt {
			o.wantIndexesOf(100)
		}
	}
}

func TestIndexFiles_AClosedSegmentHasBothEvenWithoutEntries(t *testing.T) {
	o := indexedLog(t, -1)
	testkit.Check(t, o.view.Load().active().flushIndexes(false))
	wantEqual(t, "files of the active segment", files(t, o.mem, "index"), nil)
	o.rollSegment()
	o.wantIndexesOf(100)
	o.reopen(true)
	wantEqual(t, "files after a restart", len(files(t, o.mem, "index")), 2)
	wantEqual(t, "latest record", testkit.Must(o.MaxTimestamp(200)), timestampNotFound)
}

func TestIndexFiles_GetTheirEntriesInGroups(t *testing.T) {
	o := newObservedLog(t, configWith(func(c *LogConfig) { c.IndexIntervalBytes = 0 }))
	for i := range int64(2*maxIndexTail + 2) {
		o.replicateEach(i)
		indexBytes := max(i-1, 0) / maxIndexTail * maxIndexTail * (offsetEntrySize + timeEntrySize)
		if got, want := o.DiskBytes(), o.Size()+indexBytes; got != want || bytesInFiles(o.Log, "") != want {
			t.Fatalf("after offset %d: %d bytes counted, %d in files, want %d", i, got, bytesInFiles(o.Log, ""), want)
		}
		if i == maxIndexTail {
			testkit.Check(t, o.Sync())
		}
	}
	wantEqual(t, "synced", o.syncsOf(o.Sync), "t-0 0.log")
	o.reopen(true)
	for _, timestamp := range []int64{0, 1, 2, 200} {
		wantEqual(t, "offset by time", testkit.Must(o.OffsetForTimestamp(timestamp, 999)).Offset, timestamp)
	}
	wantEqual(t, "bytes after a restart", o.DiskBytes(), bytesInFiles(o.Log, ""))
}

func TestSearchFile_FindsTheLastMatchInAFewReads(t *testing.T) {
	for _, n := range []int{0, 1, 256, 257, 1500} {
		var content []byte
		for i := range n {
			content = binary.BigEndian.AppendUint64(content, uint64(i))
		}
		mem, f := fileWith(t, content)
		reads := 0
		mem.SetFault(func(vfs.Op) error { reads++; return nil })
		for want := -1; want < n; want++ {
			reads = 0
			out := make([]byte, 8)
			got, err := searchFile(f, n, 8, out, func(b []byte) bool { return int(binary.BigEndian.Uint64(b)) <= want })
			if got != want || err != nil || want >= 0 && binary.BigEndian.Uint64(out) != uint64(want) ||
				reads > 4 || n <= 256 && reads > 1 {
				t.Fatalf("entry %d of %d: got %d, %v, %v after %d reads", want, n, got, out, err, reads)
			}
		}
	}
}

func TestIndexLookups_ReturnTheNearestEntryInFileOrMemory(t *testing.T) {
	o := indexedLog(t, 1, 2, 3, 4, 5, 6, 7)
	s := o.view.Load().active()
	testkit.Check(t, s.flushIndexes(false))
	o.replicateEach(8, 9, 10, 11, 12, 13)
	h := testkit.Must(s.acquire())
	defer h.unref()
	for rel := range int32(14) {
		want := rel / 3 * 3
		e, found, err := s.floorOffset(h, s.index.Load(), func(e offsetEntry) bool { return e.rel <= rel })
		wantEqual(t, "by offset", []any{e.rel, found, err}, []any{want, want > 0, nil})
		byTime, found, err := s.floorTime(h, s.index.Load(), int64(rel)+2)
		wantEqual(t, "by time", []any{byTime.rel, found, err}, []any{want, want > 0, nil})
	}
	none := func(offsetEntry) bool { return false }
	for _, x := range []*segmentIndex{{}, s.index.Load()} {
		o.failing = failingOps(vfs.OpRead, "index", syscall.EIO)
		_, found, err := s.floorOffset(h, x, none)
		_, foundByTime, errByTime := s.floorTime(h, x, 0)
		wantEqual(t, "found, errors", []bool{found, foundByTime, err != nil, errByTime != nil},
			[]bool{false, false, x.offsets > 0, x.times > 0})
	}
}

func TestRecovery_RereadsFromTheLastIndexedBatchBelowTheRecoveryPoint(t *testing.T) {
	for recoveryPoint, first := range map[int64]int64{100: 0, 103: 0, 104: 3, 106: 3, 107: 6, 108: 6} {
		o := indexedLog(t, 1, 9, 3, 4, 5, 6, 10, 7)
		testkit.Check(t, o.Close(testNow))
		o.open(o.Config(), OpenOptions{RecoveryPoint: recoveryPoint})
		o.wantIndexesOf(100)
		var rewritten [][2]int64
		for _, op := range o.opsOf(vfs.OpWrite, func() { testkit.Check(t, o.Sync()) }) {
			if strings.HasSuffix(op.Name, suffixLog) {
				rewritten = append(rewritten, [2]int64{op.Off, op.Off + op.Len})
			}
		}
		wantEqual(t, fmt.Sprint("rewritten from ", recoveryPoint), rewritten, [][2]int64{{first * recordBytes, o.Size()}})
	}
}

func TestTxnIndex_AcceptsOnlyEntriesThatFitTheSegment(t *testing.T) {
	for _, c := range []struct {
		txns  []AbortedTxn
		valid bool
	}{
		{[]AbortedTxn{{1, 100, 100, 0}, {2, 3, 101, 0}}, true}, {[]AbortedTxn{{1, 5, 99, 0}}, false},
		{[]AbortedTxn{{1, 5, 100, 0}, {2, 6, 100, 0}}, false}, {[]AbortedTxn{{1, 102, 101, 0}}, false},
	} {
		o := indexedLog(t)
		spit(t, o.mem, o.fileName(100, suffixTxns), appendTxnEntries(nil, c.txns))
		got, err := o.view.Load().active().readTxns()
		if errors.Is(err, errTxnIndexCorrupt) == c.valid || c.valid && !slices.Equal(got, c.txns) {
			t.Errorf("%v: got %v, %v", c.txns, got, err)
		}
	}
	o := indexedLog(t)
	var many []AbortedTxn
	for i := range int64(txnBlock + 3) {
		many = append(many, AbortedTxn{i, 100 + i, 100 + i, 0})
	}
	spit(t, o.mem, o.fileName(100, suffixTxns), appendTxnEntries(nil, many))
	wantEqual(t, "more than a block", testkit.Must(o.view.Load().active().readTxns()), many)
}

func TestIndexFiles_AreTheSameIfBatchesAreWrittenTogether(t *testing.T) {
	o := indexedLog(t, 0)
	var appends []LeaderAppend
	var replicated []byte
	for i := range int64(MaxBatchesPerAppend) {
		appends = append(appends, LeaderAppend{NowMillis: testNow,
			Batch: testkit.Must(batch.Parse(produce{ts: 1 + i}.batch()))})
		replicated = append(replicated, leaderBatch(101+MaxBatchesPerAppend+i, -1, produce{ts: 10 + i})...)
	}
	o.AppendBatches(appends, make([]Appended, len(appends)))
	testkit.Must(o.AppendAsFollower(testNow, replicated))
	o.rollSegment()
	o.wantIndexesOf(100)
	wantEqual(t, "log end offset and epochs", []any{o.LogEndOffset(), o.epochs.load()},
		[]any{int64(101 + 2*MaxBatchesPerAppend), []epochEntry{{0, 100}}})
}

func TestTxnIndex_GetsItsEntriesInGroups(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	for id := range int64(maxTxnTail) {
		mustAppend(t, o.Log, txn(id, 0, 0))
		endTxn(t, o.Log, id, 0, batch.ControlAbort, 0)
	}
	wantEqual(t, "files before the next append", files(t, o.mem, suffixTxns), nil)
	o.replicateEach(0)
	wantEqual(t, "bytes after it", len(slurp(t, o.mem, o.fileName(0, suffixTxns))), maxTxnTail*txnEntrySize)
}

// Index files aren't synced, so a power loss can drop whole entries at their end, even below the recovery point.
func TestTimeIndex_IsRebuiltIfItHasLostItsLastEntries(t *testing.T) {
	for _, c := range []struct{ rolled, clean bool }{{true, false}, {true, true}, {false, true}} {
		for kept := range 4 {
			o := indexedLog(t, 10, 20, 30, 40, 50, 60, 70, 80)
			o.changeConfig(func(cfg *LogConfig) { cfg.RetentionMillis = 1000 })
			if c.rolled {
				o.rollSegment()
			}
			testkit.Check(t, o.Sync())
			name := o.fileName(100, suffixTimes)
			o.reopen(c.clean, func() { spit(t, o.mem, name, slurp(t, o.mem, name)[:kept*timeEntrySize]) })
			wantEqual(t, fmt.Sprintf("%+v, %d of 3 entries: offset, deleted segments, rebuilt", c, kept),
				[]any{testkit.Must(o.OffsetForTimestamp(80, 108)).Offset, testkit.Must(o.ApplyRetention(1079, 108)),
					o.takeWarnings() == 1}, []any{int64(107), 0, kept < 3})
			o.wantIndexesOf(100)
		}
	}
}
