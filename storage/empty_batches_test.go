package storage

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// readWithoutEmpty returns the batches of one read that have records.
func (l *cleanLog) readWithoutEmpty(offset int64) (batches []stored, next int64) {
	l.t.Helper()
	r, err := l.ReadAsConsumer(offset, l.LogEndOffset(), 1<<20, true)
	testkit.Check(l.t, err)
	kept, _ := r.WithoutEmptyBatches(offset)
	return parseStored(l.t, contents(l.t, kept)), kept.Next
}

// alternatingLog returns a log with n pairs of a record and an empty batch, followed by one record. It has no gaps.
func alternatingLog(t *testing.T, n int) *cleanLog {
	l := openClean(t, cleanConfig())
	for i := range n {
		l.put(kv{fmt.Sprint(i), "v"})
		l.send(send{records: []kv{{"k", "old"}}, pid: int64(i + 1)})
	}
	l.put(kv{"k", "new"})
	l.newSegment()
	l.compact()
	return l
}

func TestWithoutEmptyBatches_ends_early_at_its_limit_and_misses_no_record(t *testing.T) {
	l := alternatingLog(t, maxRecordRuns+9)
	first, next := l.readWithoutEmpty(0)
	rest, _ := l.readWithoutEmpty(next)
	expect.Equal(t, "batches of the first read", len(first), maxRecordRuns)
	expect.Equal(t, "both reads", linesOf(first)+linesOf(rest), linesOf(withRecords(readStored(t, l.Log, 1<<20))))
}

func TestWithoutEmptyBatches_finds_them_in_a_restarted_copy_that_is_not_compacted(t *testing.T) {
	source := alternatingLog(t, 2)
	r, err := source.Read(0, source.LogEndOffset(), 1<<20, true)
	testkit.Check(t, err)
	l := openClean(t, testConfig())
	_, err = l.AppendAsFollower(testNow, contents(t, r))
	testkit.Check(t, err)
	l.reopen(true)

	got, _ := l.readWithoutEmpty(0)
	expect.Equal(t, "batches", linesOf(got), "0-0 0:0=v\n2-2 2:1=v\n4-4 4:k=new\n")
}

func TestWithoutEmptyBatches_omits_a_batch_whose_records_the_reader_has_passed(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.send(send{records: []kv{{"a", "1"}, {"b", "1"}, {"c", "1"}}, codec: batch.Gzip})
	l.put(kv{"c", "2"})
	l.newSegment()
	l.compact()

	for offset, want := range []int64{0, 0, 3} {
		got, _ := l.readWithoutEmpty(int64(offset))
		expect.Equal(t, fmt.Sprintf("first base offset from %d", offset), got[0].BaseOffset, want)
	}
}

func TestWithoutEmptyBatches_keeps_a_batch_that_only_seems_empty(t *testing.T) {
	b := send{records: []kv{{"a", "1"}}}.batch()
	b[batch.HeaderSize-1] = 0 // the number of records
	r := Records{Chunks: []vfs.Chunk{{Bytes: b[:30]}, {Bytes: b[30:]}}, Bytes: int64(len(b)), Next: 1}
	kept, _ := r.WithoutEmptyBatches(0)
	expect.Equal(t, "bytes", kept.Bytes, r.Bytes)
}

// sizedReads is a file that records the size of each read.
type sizedReads struct {
	vfs.ChunkFile
	content []byte
	sizes   []int
}

func (f *sizedReads) ReadAt(p []byte, off int64) (int, error) {
	f.sizes = append(f.sizes, len(p))
	return bytes.NewReader(f.content).ReadAt(p, off)
}

func TestWithoutEmptyBatches_reads_one_header_of_a_log_that_was_never_compacted(t *testing.T) {
	l := openClean(t, testConfig())
	l.put(kv{"a", "1"})
	l.put(kv{"a", "2"})
	l.newSegment()
	l.reopen(true)
	r, err := l.ReadAsConsumer(0, 2, 1<<20, true)
	testkit.Check(t, err)
	file := &sizedReads{content: contents(t, r)}
	r.Chunks = []vfs.Chunk{{File: file, N: r.Bytes}}

	r.WithoutEmptyBatches(0)
	expect.Equal(t, "sizes of the reads", file.sizes, []int{batch.HeaderSize})
}
