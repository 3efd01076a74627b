package storage

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestClean_KeepsExactlyTheMarkersAndBatchesThatAreNeeded(t *testing.T) {
	cfg := cleanConfig()
	cfg.DeleteRetentionMillis = 10
	l := openClean(t, cfg)
	l.send(send{records: []kv{{"a", "1"}}, pid: 1, codec: batch.Gzip})
	l.send(send{records: []kv{{"a", "2"}}, pid: 2, txn: true})
	l.end(2, batch.ControlCommit)
	l.end(3, batch.ControlAbort)
	// neither commit nor abort
	testkit.Must(appendAsLeader(l, l.now, 0, OriginCoordinator, batch.EndTxnMarker(l.now, 4, 0, 9, 0)))
	l.put(kv{"a", "3"}, kv{"b", ""})
	l.newSegment()
	l.put(kv{"c", "1"}) // the last batch would keep its tombstone

	for _, step := range []struct {
		after, read, kept int64
		records           []int32
	}{{0, 7, 5, []int32{0, 0, 1, 1, 1, 2}}, {9, 5, 5, []int32{0, 0, 1, 1, 1, 2}}, {10, 5, 3, []int32{0, 0, 1, 0, 1, 1}},
		{11, 3, 3, []int32{0, 0, 1, 0, 1, 1}}} {
		l.now = testNow + step.after
		l.firstDirty.Store(0)
		r := l.compact()
		var records []int32
		for _, h := range readAll(t, l.Log, 1<<20) {
			records = append(records, h.NumRecords)
		}
		expect.Equal(t, fmt.Sprintf("records read after %d ms", step.after), r.RecordsRead, step.read)
		expect.Equal(t, fmt.Sprintf("records kept after %d ms", step.after), r.RecordsKept, step.kept)
		expect.Equal(t, fmt.Sprintf("records in each batch after %d ms", step.after), records, append(step.records, 1))
	}
}

func TestClean_StopsAtTheFirstKeyThatDoesNotFit(t *testing.T) {
	o := keyedLog(t, "abab", "c")
	for _, step := range []struct {
		keys                        int
		cleanedTo, mapped, segments int64
	}{{0, 0, 1, 0}, {1, 1, 2, 1}, {2, 4, 4, 1}} {
		r := testkit.Must(o.Clean(CleanRequest{NowMillis: testNow, Keys: tinyMap(step.keys)}))
		with := fmt.Sprintf("with a map for %d keys", step.keys)
		expect.Equal(t, "the map is full "+with, r.MapFull, true)
		expect.Equal(t, "end of the compaction "+with, r.CleanedTo, step.cleanedTo)
		expect.Equal(t, "bytes read into the map "+with, r.MapBytesRead, step.mapped*recordBytes)
		expect.Equal(t, "segments read "+with, r.SegmentsRead, int(step.segments))
	}
	expect.Equal(t, "checkpoints", o.checkpoints, []string{"dirty 1", "dirty 4"})
}

func TestClean_ReportsEachFailedReadAndThrottleError(t *testing.T) {
	for _, throttled := range []bool{false, true} {
		for n, left := 1, 0; left <= 0; n++ {
			o := keyedLog(t, "abb", "c")
			left = n
			fail := func(matches bool) error {
				if matches {
					if left--; left == 0 {
						return errBoom
					}
				}
				return nil
			}
			o.failing = func(op vfs.Op) error { return fail(!throttled && op.Kind == vfs.OpRead) }
			_, err := o.Clean(CleanRequest{NowMillis: testNow, Keys: tinyMap(9),
				Throttle: func(n int) (bool, error) { return n > 0, fail(throttled) }})
			o.failing = nil
			what := fmt.Sprintf("compaction in which step %d fails (in the throttle: %t)", n, throttled)
			failed := left <= 0
			if failed {
				expect.ErrorIs(t, what, err, errBoom)
			} else {
				expect.ErrorIs(t, what, err, nil)
			}
			expect.Equal(t, what+": the error is ErrCorruptMessage", errors.Is(err, ErrCorruptMessage), false)
			expect.Equal(t, what+": the log has its old size", o.Size() == 4*recordBytes, failed)
		}
	}

	for _, at := range []int64{0, 16, recordBytes - 2} { // the offset, the magic, a record
		for _, firstDirty := range []int64{0, 2} {
			o := keyedLog(t, "ab", "c")
			o.firstDirty.Store(firstDirty)
			testkit.Must(openFile(t, o.mem, o.fileName(0, suffixLog)).WriteAt([]byte{0xff}, recordBytes+at))
			_, err := o.Clean(CleanRequest{NowMillis: testNow, Keys: tinyMap(9)})
			expect.ErrorIs(t, fmt.Sprintf("compaction from offset %d with a corrupt byte at %d of a batch", firstDirty, at),
				err, ErrCorruptMessage)
		}
	}
}

func TestClean_KeepsTheOffsetsOfABatchThatIsCleanedTwice(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.put(kv{"a", "1"}, kv{"b", "1"}, kv{"c", "1"}, kv{"d", "1"})
	l.put(kv{"a", "2"})
	l.newSegment()
	l.compact()
	l.put(kv{"c", "2"})
	l.newSegment()
	l.firstDirty.Store(0)
	l.compact()
	l.want("0-3 1:b=1 3:d=1", "4-4 4:a=2", "5-5 5:c=2")
	expect.Equal(t, "max timestamp of the first batch", readStored(t, l.Log, 1<<20)[0].MaxTimestamp, testNow+3)
}

func TestOpenLog_CompletesASwapOfExactlyTheSegmentsThatItCovers(t *testing.T) {
	for _, c := range []struct {
		swapped []int64
		want    []int64
	}{{[]int64{2}, []int64{0, 1, 3, 4}}, {[]int64{1}, []int64{0, 1, 2, 3, 4}}, {nil, []int64{0, 1, 2, 3, 4}}} {
		t.Run(fmt.Sprintf("swap file with %v", c.swapped), func(t *testing.T) {
			o := keyedLog(t, "a", "b", "c", "d")
			var content []byte
			for _, base := range c.swapped {
				content = append(content, slurp(t, o.mem, o.fileName(base, suffixLog))...)
			}
			o.reopen(true, func() {
				testkit.Check(t, o.fs.Remove(o.Dir()+"/"+manifest.File)) // a compaction withdraws its segments first
				spit(t, o.mem, o.fileName(1, suffixLog)+suffixSwap, content)
				spit(t, o.mem, o.fileName(3, suffixIndex)+suffixSwap, nil)
			})
			expect.Equal(t, "segments", segmentsOf(o.Log), c.want)
			expect.Equal(t, "size of the log", o.Size(), int64(len(c.want)-2+len(c.swapped))*recordBytes)
			expect.Equal(t, "leftover .swap files", files(t, o.mem, suffixSwap), nil)
		})
	}
}

func TestClean_KeepsTheAppendTimeAndLimitsTheDeleteHorizon(t *testing.T) {
	cfg := cleanConfig()
	cfg.TimestampType, cfg.DeleteRetentionMillis = batch.LogAppendTime, math.MaxInt64
	l := openClean(t, cfg)
	l.send(send{records: []kv{{"a", "1"}, {"a", ""}}, ts: 5})
	l.newSegment()
	l.compact()
	h := readAll(t, l.Log, 1<<20)[0]
	horizon, _ := h.DeleteHorizonMillis()
	expect.Equal(t, "records", h.NumRecords, 1)
	expect.Equal(t, "max timestamp", h.MaxTimestamp, testNow)
	expect.Equal(t, "delete horizon", horizon, maxDeleteHorizon)
}

func TestClean_KeepsRecordsBeyondAFullMapAndRemovesThoseWithoutKeys(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.put(kv{"a", "1"}, kv{"", "2"}, kv{"a", "3"}, kv{"b", ""}, kv{"", "4"})
	l.newSegment()
	testkit.Must(l.Clean(CleanRequest{NowMillis: testNow, Keys: tinyMap(1)}))
	l.want("0-4 2:a=3 3:b=null 4:=4")
}

func TestClean_SyncsEachStepOfASwap(t *testing.T) {
	l := newObservedLog(t, cleanConfig())
	mustAppend(t, l.Log, txn(1, 0, 0))
	endTxn(t, l.Log, 1, 0, batch.ControlAbort, 0)
	l.rollSegment()
	l.SetHighWatermark(2)
	testkit.Check(t, l.Sync())
	expect.Equal(t, "files that the compaction syncs", l.syncsOf(func() error {
		_, err := l.Clean(CleanRequest{NowMillis: testNow, Keys: tinyMap(9)})
		return err
	}), "0.log.cleaned 0.index.cleaned 0.timeindex.cleaned 0.txnindex.cleaned manifest t-0 t-0 t-0 t-0 t-0 t-0 manifest")
	l.reopen(true)
	expect.Equal(t, "aborted transactions, with that of the emptied batch", mustListAborted(t, l.Log, 0, 2),
		[]AbortedTxn{{1, 0, 1, 2}})
}
