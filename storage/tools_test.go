package storage

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestParseFileName_ReturnsKindBaseOffsetAndLeftoverSuffix(t *testing.T) {
	const base = "00000000000000000042"
	for name, want := range map[string]FileName{
		base + ".log": {FileLog, 42, ""}, base + ".txnindex.deleted": {FileTxnIndex, 42, ".deleted"},
		"00000000000000000000.snapshot": {FileSnapshot, 0, ""}, "partition.metadata": {FilePartitionMetadata, -1, ""},
		base + ".bak": {"", 42, ""}, base: {"", -1, ""}, base + "0.log": {"", -1, ""}, "42.log.swap": {"", -1, ".swap"},
		"-0000000000000000001.log": {"", -1, ""}, "0000000000000000004x.log": {"", -1, ""},
	} {
		got, ok := ParseFileName(name)
		expect.Equal(t, fmt.Sprintf("ParseFileName(%q)", name), got, want)
		expect.Equal(t, fmt.Sprintf("%q is a file of a log", name), ok, want.Kind != "")
	}
}

func TestPartitionNames_AreParsedStrictlyAndSortByTopicAndNumber(t *testing.T) {
	for name, want := range map[string]TopicPartition{"a-0": {"a", 0}, "a-b-12": {"a-b", 12}, "a--1": {"a-", 1},
		"-1": {}, "a-": {}, "a": {}, "a-01": {}, "a-+1": {}, "a-x": {}, "a-2147483648": {}} {
		got, ok := ParsePartitionDir(name)
		expect.Equal(t, fmt.Sprintf("ParsePartitionDir(%q)", name), got, want)
		expect.Equal(t, fmt.Sprintf("%q is a partition's directory", name), ok, want.Topic != "")
	}
	expect.Equal(t, "sorted partitions", slices.SortedFunc(slices.Values([]TopicPartition{{"b", 1}, {"a", 10}, {"a", 2}}),
		TopicPartition.Compare), []TopicPartition{{"a", 2}, {"a", 10}, {"b", 1}})
}

func TestParseLeaderEpochs_AcceptsOnlyRisingEpochs(t *testing.T) {
	for contents, valid := range map[string]bool{"0\n0\n": true, "0\n2\n0 0\n1 0\n": true, "0\n2\n1 0\n1 5\n": false,
		"0\n2\n0 5\n1 4\n": false, "0\n1\n-1 0\n": false, "0\n1\n0 -1\n": false, "0\n1\n0\n": false, "0\n1\nx 0\n": false,
		"0\n1\n0 x\n": false, "0\n2\n0 0\n": false, "1\n0\n": false, "0\n": false, "0\n0": false, "": false} {
		want := ErrBadCheckpoint
		if valid {
			want = nil
		}
		_, err := ParseLeaderEpochs([]byte(contents))
		expect.ErrorIs(t, fmt.Sprintf("ParseLeaderEpochs(%q)", contents), err, want)
	}

	for limit, want := range map[int]error{1: ErrBadCheckpoint, 2: nil} {
		_, err := CheckpointLines([]byte("0\n2\na\nb\n"), limit)
		expect.ErrorIs(t, fmt.Sprintf("CheckpointLines for two lines with the limit %d", limit), err, want)
	}
}

func openFile(t *testing.T, fsys vfs.FS, name string) vfs.File {
	f := testkit.Must(fsys.Open(name, os.O_RDWR))
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func TestProducerSnapshots_CanBeReadAndReducedToOpenTransactions(t *testing.T) {
	const producers = snapshotBlock + 2
	l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})
	for id := range int64(producers) {
		mustAppend(t, l, produce{producer: true, pid: id, txn: id == 0 || id == producers-1})
	}
	testkit.Check(t, errors.Join(l.Sync(), l.Snapshot()))
	name := l.Dir() + "/" + SegmentFileName(producers, FileSnapshot)
	read := func(result error) (ids []int64, err error) {
		err = ReadProducerSnapshot(openFile(t, l.fs, name), func(e ProducerSnapshotEntry) error {
			expect.Equal(t, fmt.Sprintf("last offset of producer %d", e.ProducerID), e.LastOffset, e.ProducerID)
			ids = append(ids, e.ProducerID)
			return result
		})
		slices.Sort(ids)
		return ids, err
	}

	all := testkit.Must(read(nil))
	expect.Equal(t, "entries", len(all), producers)
	expect.Equal(t, "distinct producers", len(slices.Compact(all)), producers)

	ids, err := read(os.ErrClosed)
	expect.ErrorIs(t, "read whose callback fails", err, os.ErrClosed)
	expect.Equal(t, "entries up to the callback's error", len(ids), 1)

	reduced := WithoutIdleProducers(slurp(t, l.fs, name))
	spit(t, l.fs, name, WithoutIdleProducers(reduced))
	expect.Equal(t, "producers with an open transaction", testkit.Must(read(nil)), []int64{0, producers - 1})
	spit(t, l.fs, name, WithoutIdleProducers(reduced[:snapshotHeaderSize]))
	expect.Equal(t, "producers of a snapshot that has only a header", testkit.Must(read(nil)), nil)
	spit(t, l.fs, name, WithoutIdleProducers(reduced[:snapshotHeaderSize-1]))
	_, err = read(nil)
	expect.ErrorIs(t, "read of a truncated snapshot", err, errBadSnapshot)
}

func TestBatchesAndTryOpen_FindACorruptBatch(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	fill(t, l, 3)
	size := l.Size()
	name := l.Dir() + "/" + SegmentFileName(0, FileLog)
	f := openFile(t, l.fs, name)
	testkit.Must(f.WriteAt([]byte{'?'}, 2*size/3-5))

	batches := NewBatches(f, 0, size)
	defer batches.Close()
	var valid []bool
	for batches.Next() {
		valid = append(valid, testkit.Must(batches.ValidCRC()))
	}
	expect.Equal(t, "validity of each batch's checksum", valid, []bool{true, false, true})
	expect.ErrorIs(t, "error of Batches", batches.Err(), nil)

	l.Discard()
	o := OpenOptions{NowMillis: testNow}
	expect.Equal(t, "TryOpen of the corrupt log", testkit.Must(TryOpen(l.fs, l.Dir(), testTP, testID, testConfig(), o)),
		Opened{LogEndOffset: 1, Segments: 1})
	expect.Equal(t, "TryOpen of a new log", testkit.Must(TryOpen(l.fs, "/data/t-1", testTP, testID, testConfig(), o)),
		Opened{Segments: 1})
	_, err := TryOpen(l.fs, l.Dir(), testTP, TopicID{9}, testConfig(), o)
	expect.ErrorIs(t, "TryOpen of another topic's log", err, ErrInconsistentTopicID)
}

func TestAppend_RecognizesARetryAcrossTheLastSequence(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	wrapping := idem(7, 0, math.MaxInt32-2, 6)
	testkit.Must(l.AppendAsFollower(testNow, leaderBatch(0, 0, wrapping)))
	expect.Equal(t, "the retry is a duplicate", mustAppend(t, l, wrapping).Duplicate, true)
	expect.Equal(t, "the next batch's offset", mustAppend(t, l, idem(7, 0, 3, 1)).FirstOffset, 6)
}

func TestSetProducerExpiry_ZeroMeansTheDefault(t *testing.T) {
	for millis, expiry := range map[int64]int64{0: defaultProducerExpiryMillis, 1000: 1000} {
		l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
		mustAppend(t, l, idem(7, 0, 0, 1))
		l.SetProducerExpiry(millis)
		with := fmt.Sprintf("with an expiry of %d ms", millis)
		expect.Equal(t, "the producer has expired just before its time "+with, l.ProducersExpired(testNow+expiry-1), false)
		expect.Equal(t, "the producer has expired just after its time "+with, l.ProducersExpired(testNow+expiry+1), true)
		expect.Equal(t, "evicted producers "+with, l.ExpireProducers(testNow+expiry+1), 1)
	}
}

func TestRoll_MeasuresAgeByTimestampsOrElseByTheClock(t *testing.T) {
	for _, c := range []struct {
		first, second, after, jitter int64
		rolls                        bool
	}{
		{0, 1000, 5000, 0, false}, {0, 1001, 0, 0, true}, {5, 0, 5000, 0, false},
		{-1, 5000, 1000, 0, false}, {-1, 5, 1001, 0, true}, {5, -1, 1001, 0, true},
		{0, 1000, 0, 1000, true}, // the jitter only shortens
	} {
		cfg := testConfig()
		cfg.SegmentMillis, cfg.SegmentJitterMillis = 1000, c.jitter
		l := openTest(t, testDirFS(t), cfg, OpenOptions{})
		testkit.Must(appendAsLeader(l, testNow, 0, OriginClient, batch.NewBuilder().Append(c.first, nil, nil).Build()))
		testkit.Must(appendAsLeader(l, testNow+c.after, 0, OriginClient,
			batch.NewBuilder().Append(c.second, nil, nil).Build()))
		expect.Equal(t, fmt.Sprintf("the segment is rolled for %+v", c), len(segmentsOf(l)) == 2, c.rolls)
	}
}
