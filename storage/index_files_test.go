package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
	expect.Equal(o.t, fmt.Sprintf("offset index of segment %d", base), slurp(o.t, o.mem, o.fileName(base, suffixIndex)),
		offsets, cmpopts.EquateEmpty())
	expect.Equal(o.t, fmt.Sprintf("time index of segment %d", base), slurp(o.t, o.mem, o.fileName(base, suffixTimes)),
		times, cmpopts.EquateEmpty())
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
				t.Run(fmt.Sprintf("after %d batches", at), func(t *testing.T) {
					o := indexedLog(t, timestamps[:at]...)
					interrupt(o)
					o.replicateEach(timestamps[at:]...)
					expect.Equal(t, "record with the max timestamp", mustFindMaxTimestamp(t, o.Log, 200), TimestampOffset{113, 12, 0})
					o.rollSegment()
					if name == "none" || name == "truncation" {
						o.wantIndexesOf(100)
					}
					offsets, _ := wantedIndexes(100, readAll(t, o.Log, 1<<20), 2*int(recordBytes))
					expect.Equal(t, "offset index", slurp(t, o.mem, o.fileName(100, suffixIndex)), offsets)
					_, _, err := o.segments.current().segments[0].readIndexes(o.Size())
					expect.ErrorIs(t, "reading the indexes", err, nil)
					expect.Equal(t, "warnings", o.takeWarnings(), 0)
				})
			}
		})
	}
}

func TestIndexFiles_ContinueAfterACleanRestart(t *testing.T) {
	timestamps := []int64{0, 5, 5, 3, 4, 5, 5, 9}
	for at := range timestamps {
		t.Run(fmt.Sprintf("after %d batches", at), func(t *testing.T) {
			o := indexedLog(t, timestamps[:at]...)
			o.reopen(true)
			if at > 0 {
				want := min(at-1, 1)
				expect.Equal(t, "offset of the max timestamp", mustFindMaxTimestamp(t, o.Log, 200).Offset, int64(100+want))
			}
			o.replicateEach(timestamps[at:]...)
			o.rollSegment()
			offsets, _ := wantedIndexes(100, readAll(t, o.Log, 1<<20), 2*int(recordBytes))
			expect.Equal(t, "offset index", slurp(t, o.mem, o.fileName(100, suffixIndex)), offsets)
			expect.Equal(t, "warnings", o.takeWarnings(), 0)
		})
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
		t.Run(fmt.Sprintf("%s with %x", c.suffix, c.content), func(t *testing.T) {
			o := indexedLog(t, 0, 0, 0, 0, 0, 0, 0)
			o.rollSegment()
			o.reopen(true)
			spit(t, o.mem, o.fileName(100, c.suffix), c.content)
			s := o.segments.current().segments[0]
			_, _, err := s.readIndexes(int64(size))
			testkit.Must(s.currentIndex())
			expect.Equal(t, "there is one warning about a rebuilt index", o.takeWarnings() == 1, c.rebuilt)
			expect.Equal(t, "readIndexes reports corruption", errors.Is(err, errIndexCorrupt), !c.readable)
			if c.rebuilt {
				o.wantIndexesOf(100)
			}
		})
	}
}

func TestIndexFiles_AClosedSegmentHasBothEvenWithoutEntries(t *testing.T) {
	o := indexedLog(t, -1)
	testkit.Check(t, o.segments.current().active().flushIndexes(false))
	expect.Equal(t, "index files of the active segment", files(t, o.mem, "index"), nil)
	o.rollSegment()
	o.wantIndexesOf(100)
	o.reopen(true)
	expect.Equal(t, "index files after a restart", len(files(t, o.mem, "index")), 2)
	expect.Equal(t, "record with the max timestamp", mustFindMaxTimestamp(t, o.Log, 200), timestampNotFound)
}

func TestIndexFiles_GetTheirEntriesInGroups(t *testing.T) {
	o := newObservedLog(t, configWith(func(c *LogConfig) { c.IndexIntervalBytes = 0 }))
	for i := range int64(2*maxIndexTail + 2) {
		o.replicateEach(i)
		indexBytes := max(i-1, 0) / maxIndexTail * maxIndexTail * (offsetEntrySize + timeEntrySize)
		expect.RequireEqual(t, fmt.Sprintf("DiskBytes after offset %d", i), o.DiskBytes(), o.Size()+indexBytes)
		expect.RequireEqual(t, fmt.Sprintf("bytes in files after offset %d", i), bytesInFiles(o.Log, ""), o.Size()+indexBytes)
		if i == maxIndexTail {
			testkit.Check(t, o.Sync())
		}
	}

	expect.Equal(t, "synced files", o.syncsOf(o.Sync), "t-0 0.log")
	o.reopen(true)
	for _, timestamp := range []int64{0, 1, 2, 200} {
		expect.Equal(t, fmt.Sprintf("offset for the timestamp %d", timestamp),
			mustFindTimestamp(t, o.Log, timestamp, 999).Offset, timestamp)
	}
	expect.Equal(t, "DiskBytes after a restart", o.DiskBytes(), bytesInFiles(o.Log, ""))
}

func TestSearchFile_FindsTheLastMatchInAFewReads(t *testing.T) {
	for n, maxReads := range map[int]int{0: 1, 1: 1, 256: 1, 257: 4, 1500: 4} {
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
			what := fmt.Sprintf("search for entry %d of %d", want, n)
			expect.RequireNoError(t, what, err)
			expect.RequireEqual(t, "position that the "+what+" found", got, want)
			if want >= 0 {
				expect.RequireEqual(t, "entry that the "+what+" found", binary.BigEndian.Uint64(out), uint64(want))
			}
			if reads > maxReads {
				t.Fatalf("reads of the %s: got %d, want at most %d", what, reads, maxReads)
			}
		}
	}
}

func TestIndexLookups_ReturnTheNearestEntryInFileOrMemory(t *testing.T) {
	o := indexedLog(t, 1, 2, 3, 4, 5, 6, 7)
	s := o.segments.current().active()
	testkit.Check(t, s.flushIndexes(false))
	o.replicateEach(8, 9, 10, 11, 12, 13)
	h := testkit.Must(s.acquire())
	defer h.unref()

	for rel := range int32(14) {
		want := rel / 3 * 3
		e, found, err := s.floorOffset(h, s.index.Load(), func(e offsetEntry) bool { return e.rel <= rel })
		what := fmt.Sprintf("lookup of the relative offset %d", rel)
		expect.ErrorIs(t, what, err, nil)
		expect.Equal(t, what+" finds an entry", found, want > 0)
		expect.Equal(t, "entry of the "+what, e.rel, want)

		byTime, found, err := s.floorTime(h, s.index.Load(), int64(rel)+2)
		what = fmt.Sprintf("lookup of the timestamp %d", rel+2)
		expect.ErrorIs(t, what, err, nil)
		expect.Equal(t, what+" finds an entry", found, want > 0)
		expect.Equal(t, "entry of the "+what, byTime.rel, want)
	}

	none := func(offsetEntry) bool { return false }
	for _, x := range []*segmentIndex{{}, s.index.Load()} {
		o.failing = failingOps(vfs.OpRead, "index", syscall.EIO)
		_, found, err := s.floorOffset(h, x, none)
		_, foundByTime, errByTime := s.floorTime(h, x, 0)
		with := fmt.Sprintf("with %d and %d entries in unreadable index files", x.offsets, x.times)
		expect.Equal(t, "the lookup by offset finds an entry "+with, found, false)
		expect.Equal(t, "the lookup by time finds an entry "+with, foundByTime, false)
		expect.Equal(t, "the lookup by offset fails "+with, err != nil, x.offsets > 0)
		expect.Equal(t, "the lookup by time fails "+with, errByTime != nil, x.times > 0)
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
		expect.Equal(t, fmt.Sprintf("byte ranges rewritten with the recovery point %d", recoveryPoint), rewritten,
			[][2]int64{{first * recordBytes, o.Size()}})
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
		got, err := o.segments.current().active().readTxns()
		what := fmt.Sprintf("reading an index with %v", c.txns)
		if c.valid {
			expect.ErrorIs(t, what, err, nil)
			expect.Equal(t, "entries from "+what, got, c.txns)
		} else {
			expect.ErrorIs(t, what, err, errTxnIndexCorrupt)
		}
	}

	o := indexedLog(t)
	var many []AbortedTxn
	for i := range int64(txnBlock + 3) {
		many = append(many, AbortedTxn{i, 100 + i, 100 + i, 0})
	}
	spit(t, o.mem, o.fileName(100, suffixTxns), appendTxnEntries(nil, many))
	expect.Equal(t, "entries of an index of more than a block",
		testkit.Must(o.segments.current().active().readTxns()), many)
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
	expect.Equal(t, "log end offset", o.LogEndOffset(), 101+2*MaxBatchesPerAppend)
	expect.Equal(t, "leader epochs", o.epochs.load(), []epochEntry{{0, 100}})
}

func TestTxnIndex_GetsItsEntriesInGroups(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	for id := range int64(maxTxnTail) {
		mustAppend(t, o.Log, txn(id, 0, 0))
		endTxn(t, o.Log, id, 0, batch.ControlAbort, 0)
	}
	expect.Equal(t, "transaction indexes before the next append", files(t, o.mem, suffixTxns), nil)
	o.replicateEach(0)
	expect.Equal(t, "size of the transaction index after it", len(slurp(t, o.mem, o.fileName(0, suffixTxns))),
		maxTxnTail*txnEntrySize)
}

// Index files aren't synced, so a power loss can drop whole entries at their end, even below the recovery point.
func TestTimeIndex_IsRebuiltIfItHasLostItsLastEntries(t *testing.T) {
	for _, c := range []struct{ rolled, clean bool }{{true, false}, {true, true}, {false, true}} {
		for kept := range 4 {
			t.Run(fmt.Sprintf("%+v, %d of 3 entries", c, kept), func(t *testing.T) {
				o := indexedLog(t, 10, 20, 30, 40, 50, 60, 70, 80)
				o.changeConfig(func(cfg *LogConfig) { cfg.RetentionMillis = 1000 })
				if c.rolled {
					o.rollSegment()
				}
				testkit.Check(t, o.Sync())
				name := o.fileName(100, suffixTimes)
				o.reopen(c.clean, func() { spit(t, o.mem, name, slurp(t, o.mem, name)[:kept*timeEntrySize]) })

				expect.Equal(t, "offset for the last timestamp", mustFindTimestamp(t, o.Log, 80, 108).Offset, 107)
				expect.Equal(t, "segments deleted just before they expire", mustRetain(t, o.Log, 1079, 108), 0)
				expect.Equal(t, "there is one warning about a rebuilt index", o.takeWarnings() == 1, kept < 3)
				o.wantIndexesOf(100)
			})
		}
	}
}
