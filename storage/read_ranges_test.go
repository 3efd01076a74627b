package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"slices"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// logWithGaps returns a log of two segments, which start at 10 and 30. Offsets are missing within and between them.
func logWithGaps(t *testing.T) (*observedLog, [][]batch.Header) {
	o := newObservedLog(t, configWith(func(c *LogConfig) { c.IndexIntervalBytes = int(recordBytes) }))
	testkit.Check(t, o.Reset(10))
	for _, b := range [][2]int64{{10, 1}, {11, 2}, {13, 1}, {16, 1}, {17, 1}, {18, 2}, {22, 1}} {
		o.replicate(b[0], int(b[1]), 1, 2*b[0])
	}
	o.mu.Lock()
	testkit.Check(t, o.roll(testNow, 30))
	o.mu.Unlock()
	o.replicate(30, 2, 2, 15)
	o.replicate(33, 1, 2, 70)
	return o, [][]batch.Header{headersOf(t, slurp(t, o.mem, o.fileName(10, suffixLog))),
		headersOf(t, slurp(t, o.mem, o.fileName(30, suffixLog)))}
}

// wantedRead returns the batches that Read must return, and the lowest and highest correct value of Next.
func wantedRead(segments [][]batch.Header, offset, upTo, maxBytes int64, atLeastOne bool) (
	want []batch.Header, lowest, highest int64) {
	lowest, highest = offset, offset
	for _, headers := range segments {
		for _, h := range headers {
			if h.LastOffset() < offset {
				continue
			}
			maxBytes -= int64(h.Size())
			if h.LastOffset() >= upTo || maxBytes < 0 && (len(want) > 0 || !atLeastOne) {
				if len(want) > 0 && h.LastOffset() >= upTo {
					return want, lowest, upTo
				} else if len(want) > 0 {
					return want, lowest, h.BaseOffset
				}
				return nil, offset, offset
			}
			want, lowest, highest = append(want, h), h.NextOffset(), max(h.NextOffset(), 30)
		}
		if len(want) > 0 {
			break
		}
	}
	return want, lowest, highest
}

func (o *observedLog) wantAllReads(segments [][]batch.Header) {
	o.t.Helper()
	for offset := int64(10); offset <= 34; offset++ {
		for _, upTo := range []int64{offset, offset + 1, offset + 2, 18, 19, 30, 34} {
			for _, maxBytes := range []int64{0, recordBytes, 2 * recordBytes, 3*recordBytes - 1, 4 * recordBytes, 1 << 20} {
				for _, atLeastOne := range []bool{true, false} {
					want, lowest, highest := wantedRead(segments, offset, upTo, maxBytes, atLeastOne)
					r := testkit.Must(o.Read(offset, upTo, maxBytes, atLeastOne))
					if got := headersOf(o.t, contents(o.t, r)); !slices.Equal(got, want) || r.Next < lowest || r.Next > highest {
						o.t.Fatalf("Read(%d, %d, %d, %t): %v and next %d, want %v and next %d to %d",
							offset, upTo, maxBytes, atLeastOne, got, r.Next, want, lowest, highest)
					}
				}
			}
		}
	}
	o.wantNoReaders()
}

func TestRead_ReturnsExactlyTheBatchesWithinItsLimits(t *testing.T) {
	o, segments := logWithGaps(t)
	o.wantAllReads(segments)
	wantEqual(t, "warnings", o.takeWarnings(), 0)
}

func TestRead_RebuildsAnIndexThatPointsToTheWrongPlace(t *testing.T) {
	for _, wrong := range []offsetEntry{{2, 5}, {1, int32(3*recordBytes + 9)}} {
		for _, offset := range []int64{10, 13} { // the index is used for the end, or for the start
			o, segments := logWithGaps(t)
			o.reopen(true)
			spit(t, o.mem, o.fileName(10, suffixIndex), appendOffsetEntries(nil, []offsetEntry{wrong}))
			want, _, _ := wantedRead(segments, offset, 34, 4*recordBytes, false)
			got := headersOf(t, contents(t, testkit.Must(o.Read(offset, 34, 4*recordBytes, false))))
			wantEqual(t, "batches and warnings", []any{got, o.takeWarnings()}, []any{want, 1})
			o.wantIndexesOf(10)
		}
	}
}

func TestRead_NeedsNoLookupWhereAnEarlierReadBeganOrEnded(t *testing.T) {
	o, _ := logWithGaps(t)
	reads := func(offset, maxBytes int64) int {
		return len(o.opsOf(vfs.OpRead, func() { testkit.Must(o.Read(offset, 34, maxBytes, false)).Release() }))
	}
	if n := reads(16, 2*recordBytes); n < 2 {
		t.Fatalf("the first read has made %d reads", n)
	}
	wantEqual(t, "reads when repeated, continued, at a segment's start, without a size and at the end",
		[]int{reads(16, 2*recordBytes), reads(18, 1<<20), reads(10, 1<<20), reads(13, 0), reads(34, 1<<20)},
		[]int{1, 1, 1, 0, 0})
}

func TestLookups_FindTheirRecordsAroundGaps(t *testing.T) {
	o, _ := logWithGaps(t)
	testkit.Check(t, o.AdvanceLogStart(12))
	for _, c := range [][3]int64{{0, 34, 12}, {22, 13, 12}, {22, 12, -1}, {23, 34, 13}, {44, 34, 22}, {45, 34, 33},
		{70, 34, 33}, {70, 33, -1}, {71, 34, -1}} {
		wantEqual(t, fmt.Sprint("by time ", c), testkit.Must(o.OffsetForTimestamp(c[0], c[1])).Offset, c[2])
	}
	wantEqual(t, "latest", []int64{testkit.Must(o.MaxTimestamp(34)).Offset, testkit.Must(o.MaxTimestamp(33)).Offset},
		[]int64{33, -1})
	wantEqual(t, "epochs", []int32{o.BatchEpoch(13), o.BatchEpoch(14), o.BatchEpoch(31), o.BatchEpoch(34)},
		[]int32{1, -1, 2, -1})
	for offset, want := range map[int64][]int64{0: {12, 30}, 22: {22, 30}, 23: {30}, 30: {30}, 33: {33}, 34: nil} {
		var bases []int64
		for _, s := range testkit.Must(o.SegmentsFrom(offset)) {
			bases = append(bases, s.Base)
		}
		wantEqual(t, fmt.Sprint("segments from ", offset), bases, want)
	}
}

// Whichever read of a file fails, the caller gets the right result or an error.
func TestReadErrors_NeverBecomeWrongResults(t *testing.T) {
	for name, query := range map[string]func(*Log) (any, error){
		"Read": func(l *Log) (any, error) {
			r, err := l.Read(13, 22, 2*recordBytes, true)
			if err == nil {
				r.Release()
			}
			return [2]int64{r.Bytes, r.Next}, err
		},
		"OffsetForTimestamp": func(l *Log) (any, error) { return l.OffsetForTimestamp(35, 34) },
		"MaxTimestamp":       func(l *Log) (any, error) { return l.MaxTimestamp(34) },
		"SegmentsFrom":       func(l *Log) (any, error) { return l.SegmentsFrom(17) },
		"ClosedSegment": func(l *Log) (any, error) {
			latest, _, ok, err := l.ClosedSegment(0, 34)
			wantEqual(t, "ok", ok, err == nil)
			return latest, err
		},
		"ApplyRetention": func(l *Log) (any, error) { return l.ApplyRetention(testNow, 30) },
		"TruncateTo":     func(l *Log) (any, error) { err := l.TruncateTo(19); return l.LogEndOffset(), err },
	} {
		var want any
		for n, reached := 0, true; reached; n++ {
			o, _ := logWithGaps(t)
			o.reopen(true)
			left := n
			o.failing = vfs.FailWhere(func(op vfs.Op) bool {
				if op.Kind == vfs.OpRead {
					left--
				}
				return op.Kind == vfs.OpRead && left == 0
			}, syscall.EIO)
			got, err := query(o.Log)
			if n == 0 {
				want = testkit.Must(got, err)
			} else if reached = left <= 0; !errors.Is(err, syscall.EIO) && (err != nil || !reflect.DeepEqual(got, want)) {
				t.Errorf("%s, read %d fails: got %v, %v, want %v", name, n, got, err, want)
			}
			if o.Err() == nil {
				o.wantNoReaders()
			}
		}
	}
}

func TestRead_ReportsOnlyDiskFailuresToTheDataDirectory(t *testing.T) {
	for cause, want := range map[error]int{syscall.ENXIO: 1, syscall.EMFILE: 0, syscall.ENFILE: 0} {
		o, _ := logWithGaps(t)
		failures := 0
		o.dataDir.Load().failed = func(error) { failures++ }
		_, err := o.Read(0, 34, 1, true)
		wantError(t, "below the start", err, ErrOffsetOutOfRange)
		o.failing = failingOps(vfs.OpRead, "", cause)
		_, err = o.Read(13, 34, 1, true)
		wantError(t, "read", err, ErrStorage)
		o.Stop(errBoom)
		_, err = o.Read(13, 34, 1, true)
		wantError(t, "read of a stopped log", err, cause)
		wantEqual(t, "failures", failures, want)
	}
	for _, err := range []error{nil, syscall.ENOSPC, vfs.ErrBudget, ErrMemoryBudget, ErrNoSpace, ErrClosed, fs.ErrClosed,
		ErrCorruptMessage, ErrInconsistentTopicID, ErrTornBatch, ErrZeroedBatch, ErrInvalidBatch} {
		wantEqual(t, fmt.Sprint("DiskFailed of ", err), DiskFailed(err), false)
	}
	for _, err := range []error{errIndexCorrupt, fs.ErrNotExist, fs.ErrClosed, vfs.ErrShortRead, syscall.EIO} {
		wantEqual(t, fmt.Sprint("a new index may fix ", err), mayBeIndexError(err), !errors.Is(err, syscall.EIO))
	}
}

func TestAbortedTxns_ListsThoseThatOverlapTheRange(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	all := []AbortedTxn{{2, 1, 2, 0}, {1, 0, 3, 4}, {3, 4, 5, 6}}
	mustAppend(t, o.Log, txn(1, 0, 0))
	mustAppend(t, o.Log, txn(2, 0, 0))
	endTxn(t, o.Log, 2, 0, batch.ControlAbort, 0)
	o.rollSegment()
	endTxn(t, o.Log, 1, 0, batch.ControlAbort, 0)
	testkit.Check(t, o.Sync())
	mustAppend(t, o.Log, txn(3, 0, 0))
	endTxn(t, o.Log, 3, 0, batch.ControlAbort, 0)
	for range 2 {
		for from := range int64(6) {
			for upTo := from + 1; upTo <= 6; upTo++ {
				wantEqual(t, fmt.Sprint(from, upTo), testkit.Must(o.AbortedTxns(from, upTo)),
					slices.DeleteFunc(slices.Clone(all), func(a AbortedTxn) bool {
						return a.LastOffset < from || a.FirstOffset >= upTo
					}))
			}
		}
		o.reopen(false)
	}
	o.failing = failingOps(vfs.OpRead, offsetFile(3, suffixTxns), syscall.ENXIO)
	_, err := o.AbortedTxns(0, 6)
	wantError(t, "an index on a missing device", err, syscall.ENXIO)
	wantEqual(t, "warnings", o.takeWarnings(), 0)
}
