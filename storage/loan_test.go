package storage

import (
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// lendingLog returns a log on disk with one record in each of its closed segments. Retention deletes all that it may.
func lendingLog(t *testing.T, files *FileCache, segments int64) *Log {
	dir := vfs.Path(t.TempDir())
	cfg := configWith(func(c *LogConfig) { c.RetentionBytes, c.FileDeleteDelayMillis = 0, 0 })
	l := testkit.Must(OpenLog(vfs.OS(), dir+"/t-0", testTP, testID, cfg,
		OpenOptions{NowMillis: testNow, DataDir: NewDataDir(vfs.OS(), dir, files, new(atomic.Int64), func(error) {})}))
	t.Cleanup(l.Discard)
	for offset := range segments {
		testkit.Must(l.AppendAsFollower(testNow, oneRecordAt(offset)))
		testkit.Check(t, rollNow(l, testNow))
	}
	return l
}

// readEach returns the unreleased results of reading the first n records, one at a time.
func readEach(l *Log, n int64) (results []Records) {
	for offset := range n {
		results = append(results, testkit.Must(l.Read(offset, offset+1, 1000, true)))
	}
	return results
}

func TestLoan_waiting_results_hold_neither_memory_nor_descriptors(t *testing.T) {
	const limit, segments = 4, 30
	l := lendingLog(t, NewFileCache(limit, limit), segments)
	results := readEach(l, segments)

	open := 0
	for _, s := range l.segments.current().segments {
		if s.handle.Load().open() {
			open++
		}
	}
	if open > limit {
		t.Errorf("open segments: got %d, want at most %d", open, limit)
	}
	for offset, r := range results {
		expect.Equal(t, fmt.Sprintf("bytes in memory for offset %d", offset), len(r.Chunks[0].Bytes), 0)
		expect.Equal(t, fmt.Sprintf("batch at offset %d", offset), contents(t, r), oneRecordAt(int64(offset)))
	}
}

func TestLoan_results_outlive_a_limited_number_of_deleted_segments(t *testing.T) {
	const mayKeep, segments = 2, 40
	files := NewFileCache(4, mayKeep*keptShare)
	l := lendingLog(t, files, segments)
	results, sharing := readEach(l, segments), readEach(l, 1)[0]
	files.ReleaseDescriptors()
	expect.RequireEqual(t, "deleted segments", testkit.Must(l.ApplyRetention(testNow, segments)), segments)
	testkit.Check(t, l.RemoveDeleted(testNow))

	for offset, r := range results {
		what := fmt.Sprintf("batch at offset %d", offset)
		if offset < mayKeep {
			expect.Equal(t, what, contents(t, r), oneRecordAt(int64(offset)))
			continue
		}
		_, err := r.Copy()
		expect.ErrorIs(t, what, err, ErrFileUnavailable)
		r.Release()
	}
	expect.Equal(t, "the last result of the first segment", contents(t, sharing), oneRecordAt(0))
	expect.Equal(t, "files that are kept open after all results were released", files.kept.Load(), 0)
	expect.RequireNoError(t, "Log.Err", l.Err())
}

func TestLoan_a_result_never_reads_the_file_that_replaced_its_own(t *testing.T) {
	files := NewFileCache(1, 1)
	l := lendingLog(t, files, 3)
	stale := readEach(l, 3)[1]
	readEach(l, 1) // closes the other files
	testkit.Check(t, l.TruncateTo(1))
	testkit.Must(l.AppendAsFollower(testNow, oneRecordAt(1)))

	_, err := stale.Copy()
	expect.ErrorIs(t, "reading a result of a truncated segment", err, ErrFileUnavailable)
}

func TestLoan_a_result_that_is_handed_out_during_a_deletion_survives_an_eviction(t *testing.T) {
	files := NewFileCache(1, keptShare)
	l := lendingLog(t, files, 2)
	s := l.segments.current().segments[0]

	s.endLoanEarly()
	late := readEach(l, 1)[0]
	files.ReleaseDescriptors()
	s.deleted.Store(true)
	s.release()
	expect.Equal(t, "the result", contents(t, late), oneRecordAt(0))
	expect.Equal(t, "files that are kept open after its release", files.kept.Load(), 0)
}

func TestLoan_reads_race_with_evictions_and_deletions(t *testing.T) {
	const segments, readers = 50, 4
	files := NewFileCache(2, readers*keptShare)
	l := lendingLog(t, files, segments)

	var wg sync.WaitGroup
	for range readers {
		wg.Go(func() {
			for offset := int64(0); offset < segments; offset = l.LogStartOffset() {
				r, err := l.Read(offset, offset+1, 1000, true)
				if err != nil {
					expect.ErrorIs(t, "Read of a deleted segment", err, ErrOffsetOutOfRange)
					continue
				}
				files.ReleaseDescriptors()
				got, err := r.Copy()
				if expect.ErrorIs(t, "reading a result", err, nil) {
					expect.Equal(t, fmt.Sprintf("batch at offset %d", offset), got, oneRecordAt(offset))
				}
				r.Release()
			}
		})
	}
	for offset := range int64(segments) {
		testkit.Must(l.ApplyRetention(testNow, offset+1))
	}
	wg.Wait()
	expect.Equal(t, "files that are kept open after all results were released", files.kept.Load(), 0)
}

func TestLoan_a_chunk_that_cannot_be_sent_makes_its_segment_suspect(t *testing.T) {
	l := lendingLog(t, NewFileCache(4, 4), 1)
	records := readEach(l, 1)[0]
	defer records.Release()
	failWith := func(cause error) {
		err := records.Chunks[0].File.WithOpen(func(*os.File) error { return cause })
		expect.ErrorIs(t, "WithOpen", err, cause)
	}

	failWith(syscall.EPIPE)
	expect.Equal(t, "the log has suspect segments after a failure of the connection", l.Integrity().HasSuspects(), false)
	failWith(&fs.PathError{Op: "read", Err: syscall.EIO})
	expect.Equal(t, "the log has suspect segments after a failure of the disk", l.Integrity().HasSuspects(), true)
}
