package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func producerHeader(offset int64, p produce) *batch.Header {
	h := testkit.Must(batch.ParseHeader(leaderBatch(offset, 0, p)))
	return &h
}

func TestExpectedSequence_IsTheLowestOfTheLatestEpoch(t *testing.T) {
	var s producerState
	for _, step := range [][2]expectedSequence{
		{{1, 5}, {1, 5}}, {{1, 6}, {1, 5}}, {{0, 2}, {1, 5}}, {{1, 4}, {1, 4}}, {{2, 9}, {2, 9}},
	} {
		s.recordExpectedSequence(0, step[0].epoch, step[0].sequence)
		expect.Equal(t, fmt.Sprintf("expected sequence after recording %+v", step[0]), s.expected[0], step[1])
	}

	for id := range int64(maxExpected) {
		s.recordExpectedSequence(id, 3, 0)
	}
	s.recordExpectedSequence(0, 4, 0)
	expect.Equal(t, "expected sequences at the limit", len(s.expected), maxExpected)
	s.recordExpectedSequence(maxExpected, 0, 0)
	expect.Equal(t, "expected sequences beyond the limit", len(s.expected), 1)
}

func TestRecordRejectedBatch_AppliesOnlyToUnknownProducers(t *testing.T) {
	l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})
	mustAppend(t, l, idem(1, 0, 0, 1))
	for _, p := range []produce{{}, idem(1, 0, 5, 1), idem(2, 0, batch.NoSequence, 1), idem(3, 0, 5, 1)} {
		l.RecordRejectedBatch(producerHeader(0, p))
	}
	l.recordRejectedBatch(OriginCoordinator, producerHeader(0, idem(4, 0, 5, 1)))
	l.TxnPoint(1, 0, 7)
	l.TxnPoint(5, 0, batch.NoSequence)
	expect.Equal(t, "expected sequences", l.producers.expected, map[int64]expectedSequence{3: {0, 5}})

	for _, c := range []struct {
		origin Origin
		p      produce
		want   error
	}{
		{OriginClient, idem(3, 0, 6, 1), ErrOutOfOrderSequence}, {OriginClient, idem(3, 0, 5, 1), nil},
		{OriginClient, idem(3, 1, 6, 1), nil}, {OriginCoordinator, idem(3, 0, 6, 1), nil},
		{OriginClient, idem(1, 0, 0, 2), ErrOutOfOrderSequence}, {OriginCoordinator, idem(1, 0, 9, 1), nil},
	} {
		expect.ErrorIs(t, fmt.Sprintf("check of producer %d, epoch %d, sequence %d, origin %d", c.p.pid, c.p.epoch, c.p.seq,
			c.origin),
			l.producers.check(&LeaderAppend{Origin: c.origin}, producerHeader(1, c.p), nil, 1, removals{}), c.want)
	}
}

func TestFirstUnstableOffset_FollowsMarkersAndTheHighWatermark(t *testing.T) {
	l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})
	for id := range int64(3) {
		mustAppend(t, l, txn(id, 0, 0))
	}
	expect.Equal(t, "producer 0 has an ongoing transaction", ongoing(l, 0, 0), true)
	expect.Equal(t, "producer 0 has an ongoing transaction in another epoch", ongoing(l, 0, 1), false)
	expect.Equal(t, "an unknown producer has an ongoing transaction", ongoing(l, 9, 0), false)

	l = reopenClean(t, l)
	l.SetHighWatermark(3)
	expect.Equal(t, "last stable offset", l.lastStable(l.segments.current()), 0)
	_, err := appendAsLeader(l, testNow, 0, OriginClient, idem(0, 0, 1, 1).batch())
	expect.ErrorIs(t, "a batch outside the open transaction", err, ErrInvalidTxnState)
	expect.ErrorIs(t, "a marker without a new epoch", l.producers.check(&LeaderAppend{BumpedEpoch: true},
		new(testkit.Must(batch.ParseHeader(batch.EndTxnMarker(0, 0, 0, batch.ControlAbort, 0)))), nil, 3, removals{}),
		ErrInvalidProducerEpoch)
	expect.ErrorIs(t, "a batch of an open transaction, which needs no verification",
		l.producers.check(&LeaderAppend{Verified: &TxnPoint{epoch: 9}},
			producerHeader(3, txn(0, 0, 1)), nil, 3, removals{}), nil)

	endTxn(t, l, 1, 0, batch.ControlCommit, 0)
	wantFirstUnstable(t, "after the second transaction has ended", l, 0)
	endTxn(t, l, 0, 0, batch.ControlCommit, 0)
	for _, step := range [][2]int64{{3, 0}, {4, 0}, {5, 2}} {
		l.SetHighWatermark(step[0])
		wantFirstUnstable(t, fmt.Sprintf("with the high watermark %d", step[0]), l, step[1])
	}
	endTxn(t, l, 2, 0, batch.ControlCommit, 0)
	wantFirstUnstable(t, "before the last marker is replicated", l, 2)
	l.SetHighWatermark(6)
	wantFirstUnstable(t, "after the last marker is replicated", l, -1)
	expect.Equal(t, "SetHighWatermark needs the lock", l.producers.hasUnstable.Load(), false)
}

func TestProducerExpiry_EvictsEarlierAboveTheLimits(t *testing.T) {
	for _, c := range []struct{ producers, idle, left int64 }{
		{2, defaultProducerExpiryMillis - 1, 2}, {2, defaultProducerExpiryMillis, 0}, {5, retryMillis - 1, 5},
		{5, retryMillis, 2}, {2 * hardLimitFactor, 0, 2 * hardLimitFactor}, {2*hardLimitFactor + 3, 0, 2 * hardLimitFactor},
	} {
		l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{MaxProducers: 2})
		for id := range c.producers {
			mustAppend(t, l, idem(id, 0, 0, 1))
		}
		l.ExpireProducers(testNow + c.idle)
		var ids []int64
		for id := c.producers - c.left; id < c.producers; id++ {
			ids = append(ids, id)
		}
		expect.Equal(t, fmt.Sprintf("producers left of %d after %d idle ms", c.producers, c.idle),
			slices.Sorted(maps.Keys(l.producers.producers)), ids)
	}

	l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})
	mustAppend(t, l, txn(1, 0, 0))
	mustAppend(t, l, idem(2, 0, 0, 1))
	mustAppend(t, l, txn(2, 0, 1))
	mustAppend(t, l, idem(3, 0, 0, 1))
	mustAppend(t, l, idem(4, 0, 0, 1))
	expect.Equal(t, "there is more to evict after one eviction", l.producers.expire(2*testNow, 1), true)
	expect.Equal(t, "there is more to evict after up to five more", l.producers.expire(2*testNow, 5), false)
	expect.Equal(t, "producers with open transactions", len(l.Producers()), 2)
}

func TestProducerSnapshot_KeepsWindowsMarkersAndOpenTransactions(t *testing.T) {
	l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})
	mustAppend(t, l, txn(5, 0, 0))
	testkit.Must(appendAsLeader(l, testNow, 0, OriginCoordinator, txn(4, 0, batch.NoSequence).batch()))
	endTxn(t, l, 3, 2, batch.ControlAbort, 6)
	mustAppend(t, l, produce{producer: true, pid: 2, n: 3, ts: testNow - 2})
	mustAppend(t, l, produce{producer: true, pid: 2, seq: 3, ts: testNow - 1})

	encoded := l.producers.encode()
	var s producerState
	testkit.Check(t, s.decode(encoded, 7, testNow))
	expect.Equal(t, "open transactions", s.open, []openTxn{{5, 0, -1}, {4, 1, -1}})
	for id, p := range l.producers.producers {
		expect.Equal(t, fmt.Sprintf("cached batches of producer %d", id), s.producers[id].batches, p.batches)
	}
	expect.Equal(t, "first producer", s.list()[0], l.Producers()[0])
	expect.Equal(t, "capacity of the encoded snapshot", cap(encoded), len(encoded))

	resealed := func(b []byte) []byte {
		binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], castagnoli))
		return b
	}
	changed := func(at int, value byte) []byte {
		return slices.Concat(encoded[:at], []byte{value}, encoded[at+1:])
	}
	for name, c := range map[string]struct {
		b    []byte
		want error
	}{
		"no producers":     {new(producerState).encode(), nil},
		"a torn header":    {encoded[:snapshotHeaderSize-1], errBadSnapshot},
		"another version":  {changed(1, 2), errBadSnapshot},
		"a wrong checksum": {changed(20, 99), errBadSnapshot},
		"a wrong count":    {resealed(changed(9, 4)), errBadSnapshot},
		"a negative count": {resealed(changed(6, 0xff)), errBadSnapshot},
	} {
		expect.ErrorIs(t, "decoding a snapshot with "+name, new(producerState).decode(c.b, 0, 0), c.want)
		_, f := fileWith(t, c.b)
		_, err := checkSnapshot(f)
		expect.ErrorIs(t, "checking a snapshot with "+name, err, c.want)
	}
}

func TestProducerSnapshots_OnlyTheLatestAndThoseAtSegmentStartsAreKept(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	want := func(offsets ...int64) {
		t.Helper()
		var names []string
		for _, offset := range offsets {
			names = append(names, o.fileName(offset, suffixSnapshot))
		}
		expect.Equal(t, "snapshot files", files(t, o.mem, suffixSnapshot), names)
	}

	testkit.Check(t, o.Snapshot())
	o.replicateEach(1)
	testkit.Check(t, o.Snapshot())
	want()
	for offset := 1; offset <= 6; offset++ {
		testkit.Check(t, errors.Join(o.Sync(), o.Snapshot(), o.Snapshot()))
		if offset == 2 {
			o.rollSegment()
		}
		o.replicateEach(1)
	}
	want(2, 5, 6)
	testkit.Check(t, o.TruncateTo(5))
	want(2, 5)

	o.reopen(false, func() { spit(t, o.mem, o.fileName(5, suffixSnapshot), []byte("corrupt")) })
	want(2)
	expect.Equal(t, "listed snapshots after one was corrupt", o.producers.snapshots, []int64{2})
	expect.Equal(t, "warnings", o.takeWarnings(), 1)
}

func TestStateAt_ReplaysOnlyWhatItsSnapshotsAreMissing(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	for n := range int32(4) {
		appendInEpoch(t, o.Log, n, idem(int64(n), 0, 0, 1))
		o.rollSegment()
	}
	want := testkit.Must(o.StateAt(3))
	expect.Equal(t, "leader epochs of the state at offset 3", want.Epochs, []EpochStart{{0, 0}, {1, 1}, {2, 2}})
	replayed := func(offset int64) (segments int) {
		for _, op := range o.opsOf(vfs.OpRead, func() { testkit.Must(o.StateAt(offset)) }) {
			if strings.HasSuffix(op.Name, suffixLog) {
				segments++
			}
		}
		return segments
	}

	testkit.Check(t, o.producers.dropSnapshotsBelow(o.mem, o.Dir(), 4))
	expect.Equal(t, "segments replayed for offset 1", replayed(1), 1)
	expect.Equal(t, "segments replayed for offset 3", replayed(3), 2)
	expect.Equal(t, "segments replayed for offset 3 again", replayed(3), 0)
	expect.Equal(t, "segments replayed for offset 1 again", replayed(1), 0)
	expect.Equal(t, "rebuilt state at offset 3", testkit.Must(o.StateAt(3)), want)
	expect.Equal(t, "listed snapshots", o.producers.snapshots, []int64{1, 3, 4})

	o.failing = failingOps(vfs.OpCreate, "", syscall.ENOSPC)
	expect.Equal(t, "segments replayed without space for a snapshot", replayed(2), 1)
	expect.Equal(t, "segments replayed again without space for a snapshot", replayed(2), 1)
	expect.Equal(t, "listed snapshots without space for another", len(o.producers.snapshots), 3)

	o.failing = nil
	spit(t, o.mem, o.fileName(3, suffixSnapshot), nil)
	o.Stop(errBoom)
	expect.Equal(t, "segments replayed in a stopped log", replayed(3), 2)
	expect.Equal(t, "segments replayed again in a stopped log", replayed(3), 2)

	for _, offset := range []int64{0, 5} {
		_, err := o.StateAt(offset)
		expect.ErrorIs(t, fmt.Sprintf("StateAt(%d), where no segment ends", offset), err, ErrOffsetOutOfRange)
	}
}

func TestProducers_AreCountedAndFoundByTheirWholeSequenceRange(t *testing.T) {
	l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})
	mustAppend(t, l, idem(1, 0, 0, 2))
	mustAppend(t, l, txn(2, 0, 0))
	for _, overlapping := range []produce{idem(1, 0, 1, 1), idem(1, 0, 0, 1)} {
		_, err := appendAsLeader(l, testNow, 0, OriginClient, overlapping.batch())
		expect.ErrorIs(t, fmt.Sprintf("append of only sequence %d of an earlier batch", overlapping.seq), err,
			ErrOutOfOrderSequence)
	}
	expect.Equal(t, "evicted producers", l.ExpireProducers(2*testNow), 1)
}
