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
		wantEqual(t, fmt.Sprint(step), s.expected[0], step[1])
	}
	for id := range int64(maxExpected) {
		s.recordExpectedSequence(id, 3, 0)
	}
	s.recordExpectedSequence(0, 4, 0)
	wantEqual(t, "entries at the limit", len(s.expected), maxExpected)
	s.recordExpectedSequence(maxExpected, 0, 0)
	wantEqual(t, "entries beyond it", len(s.expected), 1)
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
	wantEqual(t, "expected", l.producers.expected, map[int64]expectedSequence{3: {0, 5}})
	for _, c := range []struct {
		origin Origin
		p      produce
		want   error
	}{
		{OriginClient, idem(3, 0, 6, 1), ErrOutOfOrderSequence}, {OriginClient, idem(3, 0, 5, 1), nil},
		{OriginClient, idem(3, 1, 6, 1), nil}, {OriginCoordinator, idem(3, 0, 6, 1), nil},
		{OriginClient, idem(1, 0, 0, 2), ErrOutOfOrderSequence}, {OriginCoordinator, idem(1, 0, 9, 1), nil},
	} {
		wantError(t, fmt.Sprintf("%+v", c),
			l.producers.check(&LeaderAppend{Origin: c.origin}, producerHeader(1, c.p), nil, 1), c.want)
	}
}

func TestFirstUnstableOffset_FollowsMarkersAndTheHighWatermark(t *testing.T) {
	l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})
	for id := range int64(3) {
		mustAppend(t, l, txn(id, 0, 0))
	}
	want := func(first int64) {
		t.Helper()
		got, ok := l.FirstUnstableOffset()
		wantEqual(t, "first unstable and last stable offset", []any{got, ok}, []any{max(first, 0), first >= 0})
	}
	wantEqual(t, "ongoing", []bool{ongoing(l, 0, 0), ongoing(l, 0, 1), ongoing(l, 9, 0)}, []bool{true, false, false})
	l = reopenClean(t, l)
	l.SetHighWatermark(3)
	wantEqual(t, "last stable offset", l.lastStable(l.view.Load()), 0)
	_, err := appendAsLeader(l, testNow, 0, OriginClient, idem(0, 0, 1, 1).batch())
	wantError(t, "a batch outside the open transaction", err, ErrInvalidTxnState)
	wantError(t, "a marker without a new epoch", l.producers.check(&LeaderAppend{BumpedEpoch: true},
		new(testkit.Must(batch.ParseHeader(batch.EndTxnMarker(0, 0, 0, batch.ControlAbort, 0)))), nil, 3),
		ErrInvalidProducerEpoch)
	wantError(t, "an open transaction needs no verification",
		l.producers.check(&LeaderAppend{Verified: &TxnPoint{epoch: 9}},
			producerHeader(3, txn(0, 0, 1)), nil, 3), nil)
	endTxn(t, l, 1, 0, batch.ControlCommit, 0)
	want(0)
	endTxn(t, l, 0, 0, batch.ControlCommit, 0)
	for _, step := range [][2]int64{{3, 0}, {4, 0}, {5, 2}} {
		l.SetHighWatermark(step[0])
		want(step[1])
	}
	endTxn(t, l, 2, 0, batch.ControlCommit, 0)
	want(2)
	l.SetHighWatermark(6)
	want(-1)
	wantEqual(t, "SetHighWatermark needs the lock", l.producers.hasUnstable.Load(), false)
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
		wantEqual(t, fmt.Sprintf("%+v", c), slices.Sorted(maps.Keys(l.producers.producers)), ids)
	}
	l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})
	mustAppend(t, l, txn(1, 0, 0))
	mustAppend(t, l, idem(2, 0, 0, 1))
	mustAppend(t, l, txn(2, 0, 1))
	mustAppend(t, l, idem(3, 0, 0, 1))
	mustAppend(t, l, idem(4, 0, 0, 1))
	wantEqual(t, "more to evict", []bool{l.producers.expire(2*testNow, 1), l.producers.expire(2*testNow, 5)},
		[]bool{true, false})
	wantEqual(t, "producers with open transactions", len(l.Producers()), 2)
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
	wantEqual(t, "open transactions", s.open, []openTxn{{5, 0, -1}, {4, 1, -1}})
	for id, p := range l.producers.producers {
		wantEqual(t, fmt.Sprint("batches of ", id), s.producers[id].batches, p.batches)
	}
	wantEqual(t, "producers", s.list()[0], l.Producers()[0])
	wantEqual(t, "capacity", cap(encoded), len(encoded))

	resealed := func(b []byte) []byte {
		binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], castagnoli))
		return b
	}
	changed := func(at int, value byte) []byte {
		return slices.Concat(encoded[:at], []byte{value}, encoded[at+1:])
	}
	for _, c := range []struct {
		b    []byte
		want error
	}{
		{new(producerState).encode(), nil}, {encoded[:snapshotHeaderSize-1], errBadSnapshot}, {changed(1, 2), errBadSnapshot},
		{changed(20, 99), errBadSnapshot}, {resealed(changed(9, 4)), errBadSnapshot},
		{resealed(changed(6, 0xff)), errBadSnapshot},
	} {
		wantError(t, "decode", new(producerState).decode(c.b, 0, 0), c.want)
		_, f := fileWith(t, c.b)
		_, err := checkSnapshot(f)
		wantError(t, "checkSnapshot", err, c.want)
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
		wantEqual(t, "snapshots", files(t, o.mem, suffixSnapshot), names)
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
	wantEqual(t, "listed, warnings", []any{o.producers.snapshots, o.takeWarnings()}, []any{[]int64{2}, 1})
}

func TestStateAt_ReplaysOnlyWhatItsSnapshotsAreMissing(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	for n := range int32(4) {
		appendInEpoch(t, o.Log, n, idem(int64(n), 0, 0, 1))
		o.rollSegment()
	}
	want := testkit.Must(o.StateAt(3))
	wantEqual(t, "epochs", want.Epochs, []EpochStart{{0, 0}, {1, 1}, {2, 2}})
	replayed := func(offset int64) (segments int) {
		for _, op := range o.opsOf(vfs.OpRead, func() { testkit.Must(o.StateAt(offset)) }) {
			if strings.HasSuffix(op.Name, suffixLog) {
				segments++
			}
		}
		return segments
	}
	testkit.Check(t, o.producers.dropSnapshotsBelow(o.mem, o.Dir(), 4))
	wantEqual(t, "segments replayed", []int{replayed(1), replayed(3), replayed(3), replayed(1)}, []int{1, 2, 0, 0})
	wantEqual(t, "rebuilt, listed", []any{testkit.Must(o.StateAt(3)), o.producers.snapshots},
		[]any{want, []int64{1, 3, 4}})
	o.failing = failingOps(vfs.OpCreate, "", syscall.ENOSPC)
	wantEqual(t, "without space", []int{replayed(2), replayed(2), len(o.producers.snapshots)}, []int{1, 1, 3})
	o.failing = nil
	spit(t, o.mem, o.fileName(3, suffixSnapshot), nil)
	o.Stop(errBoom)
	wantEqual(t, "in a stopped log", []int{replayed(3), replayed(3)}, []int{2, 2})
	for _, offset := range []int64{0, 5} {
		_, err := o.StateAt(offset)
		wantError(t, "no segment ends there", err, ErrOffsetOutOfRange)
	}
}

func TestProducers_AreCountedAndFoundByTheirWholeSequenceRange(t *testing.T) {
	l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})
	mustAppend(t, l, idem(1, 0, 0, 2))
	mustAppend(t, l, txn(2, 0, 0))
	for _, overlapping := range []produce{idem(1, 0, 1, 1), idem(1, 0, 0, 1)} {
		_, err := appendAsLeader(l, testNow, 0, OriginClient, overlapping.batch())
		wantError(t, "a part of an earlier batch", err, ErrOutOfOrderSequence)
	}
	wantEqual(t, "evicted", l.ExpireProducers(2*testNow), 1)
}
