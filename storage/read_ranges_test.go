package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
					got := headersOf(o.t, contents(o.t, r))
					what := fmt.Sprintf("Read(%d, %d, %d, %t)", offset, upTo, maxBytes, atLeastOne)
					wantBatches(o.t, "batches of "+what, got, want)
					if r.Next < lowest || r.Next > highest {
						o.t.Fatalf("next offset of %s: got %d, want %d to %d", what, r.Next, lowest, highest)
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
	expect.Equal(t, "warnings", o.takeWarnings(), 0)
}

func TestRead_RebuildsAnIndexThatPointsToTheWrongPlace(t *testing.T) {
	for _, wrong := range []offsetEntry{{2, 5}, {1, int32(3*recordBytes + 9)}} {
		for _, offset := range []int64{10, 13} { // the index is used for the end, or for the start
			t.Run(fmt.Sprintf("entry %v, offset %d", wrong, offset), func(t *testing.T) {
				o, segments := logWithGaps(t)
				o.reopen(true)
				spit(t, o.mem, o.fileName(10, suffixIndex), appendOffsetEntries(nil, []offsetEntry{wrong}))
				want, _, _ := wantedRead(segments, offset, 34, 4*recordBytes, false)
				got := headersOf(t, contents(t, testkit.Must(o.Read(offset, 34, 4*recordBytes, false))))
				expect.Equal(t, "batches of the read", got, want)
				expect.Equal(t, "warnings", o.takeWarnings(), 1)
				o.wantIndexesOf(10)
			})
		}
	}
}

func TestRead_NeedsNoLookupWhereAnEarlierReadBeganOrEnded(t *testing.T) {
	o, _ := logWithGaps(t)
	reads := func(offset, maxBytes int64) int {
		return len(o.opsOf(vfs.OpRead, func() { testkit.Must(o.Read(offset, 34, maxBytes, false)).Release() }))
	}
	if n := reads(16, 2*recordBytes); n < 2 {
		t.Fatalf("file reads of the first read: got %d, want at least 2", n)
	}
	expect.Equal(t, "file reads when it is repeated", reads(16, 2*recordBytes), 1)
	expect.Equal(t, "file reads when it is continued", reads(18, 1<<20), 1)
	expect.Equal(t, "file reads at a segment's start", reads(10, 1<<20), 1)
	expect.Equal(t, "file reads for 0 bytes", reads(13, 0), 0)
	expect.Equal(t, "file reads at the log end offset", reads(34, 1<<20), 0)
}

func TestLookups_FindTheirRecordsAroundGaps(t *testing.T) {
	o, _ := logWithGaps(t)
	testkit.Check(t, o.AdvanceLogStart(12))
	for _, c := range [][3]int64{{0, 34, 12}, {22, 13, 12}, {22, 12, -1}, {23, 34, 13}, {44, 34, 22}, {45, 34, 33},
		{70, 34, 33}, {70, 33, -1}, {71, 34, -1}} {
		expect.Equal(t, fmt.Sprintf("offset for the timestamp %d, below %d", c[0], c[1]),
			mustFindTimestamp(t, o.Log, c[0], c[1]).Offset, c[2])
	}
	expect.Equal(t, "offset of the max timestamp", mustFindMaxTimestamp(t, o.Log, 34).Offset, 33)
	expect.Equal(t, "offset of the max timestamp if it is at the bound", mustFindMaxTimestamp(t, o.Log, 33).Offset, -1)
	for offset, want := range map[int64]int32{13: 1, 14: -1, 31: 2, 34: -1} {
		expect.Equal(t, fmt.Sprintf("BatchEpoch(%d)", offset), o.BatchEpoch(offset), want)
	}
	for offset, want := range map[int64][]int64{0: {12, 30}, 22: {22, 30}, 23: {30}, 30: {30}, 33: {33}, 34: nil} {
		var bases []int64
		for _, s := range testkit.Must(o.SegmentsFrom(offset)) {
			bases = append(bases, s.Base)
		}
		expect.Equal(t, fmt.Sprintf("base offsets of SegmentsFrom(%d)", offset), bases, want)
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
			expect.Equal(t, fmt.Sprintf("ok of ClosedSegment, with the error %v", err), ok, err == nil)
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
			} else {
				reached = left <= 0
				if !errors.Is(err, syscall.EIO) {
					what := fmt.Sprintf("%s, which doesn't report that read %d fails", name, n)
					expect.ErrorIs(t, what, err, nil)
					expect.Equal(t, "result of "+what, got, want)
				}
			}
			if o.Err() == nil {
				o.wantNoReaders()
			}
		}
	}
}

func TestRead_ReportsOnlyDiskFailuresToTheDataDirectory(t *testing.T) {
	for cause, want := range map[error]int{syscall.ENXIO: 1, syscall.EMFILE: 0, syscall.ENFILE: 0} {
		t.Run(cause.Error(), func(t *testing.T) {
			o, _ := logWithGaps(t)
			failures := 0
			o.dataDir.Load().failed = func(error) { failures++ }
			_, err := o.Read(0, 34, 1, true)
			expect.ErrorIs(t, "read below the log start offset", err, ErrOffsetOutOfRange)
			o.failing = failingOps(vfs.OpRead, "", cause)
			_, err = o.Read(13, 34, 1, true)
			expect.ErrorIs(t, "read that fails", err, ErrStorage)
			o.Stop(errBoom)
			_, err = o.Read(13, 34, 1, true)
			expect.ErrorIs(t, "read of a stopped log", err, cause)
			expect.Equal(t, "failures reported to the data directory", failures, want)
		})
	}

	for _, err := range []error{nil, syscall.ENOSPC, vfs.ErrBudget, ErrMemoryBudget, ErrNoSpace, ErrClosed, fs.ErrClosed,
		ErrCorruptMessage, ErrInconsistentTopicID, ErrTornBatch, ErrZeroedBatch, ErrInvalidBatch} {
		expect.Equal(t, fmt.Sprint("DiskFailed of ", err), DiskFailed(err), false)
	}
	for _, err := range []error{errIndexCorrupt, fs.ErrNotExist, fs.ErrClosed, vfs.ErrShortRead, syscall.EIO} {
		expect.Equal(t, fmt.Sprint("a new index may fix ", err), mayBeIndexError(err), !errors.Is(err, syscall.EIO))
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
				expect.Equal(t, fmt.Sprintf("aborted transactions in [%d, %d)", from, upTo),
					mustListAborted(t, o.Log, from, upTo),
					slices.DeleteFunc(slices.Clone(all), func(a AbortedTxn) bool {
						return a.LastOffset < from || a.FirstOffset >= upTo
					}))
			}
		}
		o.reopen(false)
	}

	o.failing = failingOps(vfs.OpRead, offsetFile(3, suffixTxns), syscall.ENXIO)
	_, err := o.AbortedTxns(0, 6)
	expect.ErrorIs(t, "AbortedTxns with an index on a missing device", err, syscall.ENXIO)
	expect.Equal(t, "warnings", o.takeWarnings(), 0)
}
