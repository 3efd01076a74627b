package storage

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

const testNow = int64(1_700_000_000_000)

var (
	testTP = TopicPartition{Topic: "t", Partition: 0}
	testID = TopicID{1, 2, 3}
)

// testConfig has small segments and an index entry for nearly every batch.
func testConfig() LogConfig {
	cfg := DefaultLogConfig()
	cfg.SegmentBytes = 4096
	cfg.IndexIntervalBytes = 200
	return cfg
}

func testDirFS(t testing.TB) vfs.FS {
	t.Helper()
	m := newMem(t, vfs.MemOptions{TrackSync: true})
	testkit.Check(t, m.MkdirAll("/data"))
	return m
}

var printDigests = flag.Bool("file-digests", false, "print the digest of each scripted test's file operations")

// newMem is vfs.NewMem for a test whose file operations can be compared between two builds.
func newMem(t testing.TB, o vfs.MemOptions) *vfs.Mem {
	if test, isTest := t.(*testing.T); isTest && *printDigests {
		cryptotest.SetGlobalRandom(test, 1) // for the IDs of data directories
		var ticks atomic.Int64              // the manifest stores modification times
		o.Now = func() time.Time { return time.UnixMilli(testNow + ticks.Add(1)) }
		o.Digest = new(vfs.Digest)
		t.Cleanup(func() { fmt.Printf("digest %s %016x\n", t.Name(), o.Digest.Sum()) })
	}
	return vfs.NewMem(o)
}

func openTest(t testing.TB, fsys vfs.FS, cfg LogConfig, o OpenOptions) *Log {
	t.Helper()
	if o.NowMillis == 0 {
		o.NowMillis = testNow
	}
	o.CheckViews = true
	l, err := OpenLog(fsys, "/data/t-0", testTP, testID, cfg, o)
	testkit.Check(t, err)
	return l
}

// dataDirWith returns a DataDir for logs in /data.
func dataDirWith(fsys vfs.FS, files *FileCache) *DataDir {
	return NewDataDir(fsys, "/data", files, new(atomic.Int64), func(error) {})
}

// savedOffsets is a Checkpointer that keeps two offsets in memory.
type savedOffsets struct {
	noCheckpoints
	logStart, recoveryPoint int64
}

func (s *savedOffsets) SaveLogStart(offset int64) error {
	s.logStart = max(s.logStart, offset)
	return nil
}

func (s *savedOffsets) LowerRecoveryPoint(offset int64) error {
	s.recoveryPoint = min(s.recoveryPoint, offset)
	return nil
}

// appendAsLeader works for a *Log and for types that wrap one.
func appendAsLeader(l interface {
	AppendAsLeader(r LeaderAppend) (AppendInfo, error)
}, now int64, leaderEpoch int32, origin Origin, records []byte) (AppendInfo, error) {
	return l.AppendAsLeader(LeaderAppend{NowMillis: now, LeaderEpoch: leaderEpoch, Origin: origin,
		Batch: batchtest.Parse(records)})
}

func ongoing(l *Log, producerID int64, epoch int16) bool {
	_, is := l.TxnPoint(producerID, epoch, batch.NoSequence)
	return is
}

// reopenClean closes the log and opens it again as after a clean shutdown.
func reopenClean(t testing.TB, l *Log) *Log {
	t.Helper()
	testkit.Check(t, l.Close(testNow))
	return openTest(t, l.fs, l.Config(), OpenOptions{CleanShutdown: true, RecoveryPoint: l.DurableEndOffset(),
		LogStart: l.LogStartOffset()})
}

// reopenCrashed opens the log again as after a crash that lost none of the written data.
func reopenCrashed(t testing.TB, l *Log) *Log {
	t.Helper()
	return openTest(t, l.fs, l.Config(), OpenOptions{RecoveryPoint: l.DurableEndOffset(), LogStart: l.LogStartOffset()})
}

type produce struct {
	ts       int64
	n        int
	size     int
	codec    batch.Codec
	pid      int64
	epoch    int16
	seq      int32
	txn      bool
	step     int64 // difference between the timestamps of adjacent records
	producer bool
}

func (p produce) batch() []byte {
	b := batch.NewBuilder()
	if p.producer {
		b.SetProducer(p.pid, p.epoch, p.seq)
	}
	if p.txn {
		b.SetTransactional()
	}
	if p.codec != batch.None {
		b.SetCodec(p.codec, 0)
	}
	if p.ts == 0 {
		p.ts = testNow
	}
	for i := range max(p.n, 1) {
		b.Append(p.ts+int64(i)*p.step, fmt.Appendf(nil, "k%d", i), bytes.Repeat([]byte{'v'}, p.size))
	}
	return b.Build()
}

func mustAppend(t testing.TB, l *Log, p produce) AppendInfo {
	t.Helper()
	info, err := appendAsLeader(l, testNow, 0, OriginClient, p.batch())
	testkit.Check(t, err)
	return info
}

// mustRetain applies retention, and returns the number of deleted segments.
func mustRetain(t testing.TB, l *Log, now, highWatermark int64) int {
	t.Helper()
	deleted, err := l.ApplyRetention(now, highWatermark)
	if err != nil {
		t.Fatalf("ApplyRetention(%d, %d): got the error %v, want none", now, highWatermark, err)
	}
	return deleted
}

func mustListAborted(t testing.TB, l *Log, from, upTo int64) []AbortedTxn {
	t.Helper()
	aborted, err := l.AbortedTxns(from, upTo)
	if err != nil {
		t.Fatalf("AbortedTxns(%d, %d): got the error %v, want none", from, upTo, err)
	}
	return aborted
}

func mustFindTimestamp(t testing.TB, l *Log, timestamp, upTo int64) TimestampOffset {
	t.Helper()
	found, err := l.OffsetForTimestamp(timestamp, upTo)
	if err != nil {
		t.Fatalf("OffsetForTimestamp(%d, %d): got the error %v, want none", timestamp, upTo, err)
	}
	return found
}

func mustFindMaxTimestamp(t testing.TB, l *Log, upTo int64) TimestampOffset {
	t.Helper()
	found, err := l.MaxTimestamp(upTo)
	if err != nil {
		t.Fatalf("MaxTimestamp(%d): got the error %v, want none", upTo, err)
	}
	return found
}

// contents returns the bytes of a read and releases it.
func contents(t testing.TB, r Records) []byte {
	t.Helper()
	defer r.Release()
	var b []byte
	for _, c := range r.Chunks {
		if c.Bytes != nil {
			b = append(b, c.Bytes...)
			continue
		}
		p := make([]byte, c.N)
		if _, err := c.File.ReadAt(p, c.Off); err != nil && !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		b = append(b, p...)
	}
	expect.RequireEqual(t, "bytes in the chunks of a read, compared with Records.Bytes", int64(len(b)), r.Bytes)
	return b
}

// headersOf returns the headers of the batches in b, which must be whole and have valid checksums.
func headersOf(t testing.TB, b []byte) []batch.Header {
	t.Helper()
	var hs []batch.Header
	for len(b) > 0 {
		one, rest, ok, err := batch.Split(b)
		expect.RequireNoError(t, "splitting off the next batch", err)
		if !ok {
			t.Fatalf("after %d whole batches: got %d bytes of an incomplete batch, want none", len(hs), len(b))
		}
		if !batch.ValidCRC(one) {
			t.Fatalf("batch %d of a read: got a wrong checksum, want a valid one", len(hs))
		}
		h, err := batch.ParseHeader(one)
		testkit.Check(t, err)
		hs = append(hs, h)
		b = rest
	}
	return hs
}

// readAll returns the headers of all batches from the log start to the end, reading at most maxBytes at a time.
func readAll(t testing.TB, l *Log, maxBytes int64) []batch.Header {
	t.Helper()
	if l.Integrity().NeedsRepair() {
		t.Fatalf("the log needs a repair, want an intact log; its damaged offsets are %v", l.Integrity().Damaged())
	}
	var hs []batch.Header
	for at := l.LogStartOffset(); at < l.LogEndOffset(); {
		r, err := l.Read(at, l.LogEndOffset(), maxBytes, true)
		if err != nil {
			t.Fatalf("reading at offset %d: %v", at, err)
		}
		got := headersOf(t, contents(t, r))
		if len(got) == 0 {
			t.Fatalf("read at offset %d: got no batch, want some below the log end offset %d", at, l.LogEndOffset())
		}
		if last := got[len(got)-1].NextOffset(); r.Next < last || r.Next <= at {
			t.Fatalf("next offset of a read at %d: got %d, want at least %d", at, r.Next, max(last, at+1))
		}
		at = r.Next
		hs = append(hs, got...)
	}
	return hs
}

// wantOffsets ends the test unless the log has the given log start offset and log end offset.
func wantOffsets(t expect.T, when string, l *Log, start, end int64) {
	t.Helper()
	startMatches := expect.Equal(t, "log start offset "+when, l.LogStartOffset(), start)
	endMatches := expect.Equal(t, "log end offset "+when, l.LogEndOffset(), end)
	if !startMatches || !endMatches {
		t.FailNow()
	}
}

// wantBatches ends the test unless the two lists have the same batches.
func wantBatches(t expect.T, what string, got, want []batch.Header) {
	t.Helper()
	if !slices.Equal(got, want) {
		expect.RequireEqual(t, what, got, want)
	}
}

// baseOffsets returns the base offset of each batch.
func baseOffsets(headers []batch.Header) []int64 {
	var offsets []int64
	for _, h := range headers {
		offsets = append(offsets, h.BaseOffset)
	}
	return offsets
}

func TestLog_LOG_01_offsets_are_dense_across_rolls_and_restarts(t *testing.T) {
	for _, reopen := range []struct {
		name string
		fn   func(testing.TB, *Log) *Log
	}{{"clean", reopenClean}, {"crash", reopenCrashed}} {
		t.Run(reopen.name, func(t *testing.T) {
			l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
			next := int64(0)
			for round := range 4 {
				for i := range 30 {
					info := mustAppend(t, l, produce{n: 1 + i%3, size: 100})
					expect.RequireEqual(t, fmt.Sprintf("first offset of append %d in round %d", i, round), info.FirstOffset, next)
					next = info.LastOffset + 1
				}
				l = reopen.fn(t, l)
				expect.RequireEqual(t, fmt.Sprintf("log end offset after the restart of round %d", round), l.LogEndOffset(), next)
			}
			if n := len(l.segments.current().segments); n < 4 {
				t.Fatalf("segments: got %d, want at least 4", n)
			}

			for _, maxBytes := range []int64{1, 500, 1000, 1 << 20} {
				at := int64(0)
				for _, h := range readAll(t, l, maxBytes) {
					expect.RequireEqual(t, fmt.Sprintf("base offset of the next batch, in reads of %d bytes", maxBytes), h.BaseOffset,
						at)
					at = h.NextOffset()
				}
				expect.RequireEqual(t, fmt.Sprintf("end of the last batch, in reads of %d bytes", maxBytes), at, next)
			}
		})
	}
}
