package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func txn(pid int64, epoch int16, seq int32) produce {
	return produce{producer: true, pid: pid, epoch: epoch, seq: seq, txn: true, size: 30}
}

func endTxn(t testing.TB, l *Log, pid int64, epoch int16, kind batch.ControlType, coordinatorEpoch int32) AppendInfo {
	t.Helper()
	info, err := appendAsLeader(l, testNow, 0, OriginCoordinator, batch.EndTxnMarker(testNow, pid, epoch, kind,
		coordinatorEpoch))
	testkit.Check(t, err)
	return info
}

// wantFirstUnstable ends the test unless the log has the given first unstable offset. -1 means that it has none.
func wantFirstUnstable(t *testing.T, when string, l *Log, want int64) {
	t.Helper()
	got, ok := l.FirstUnstableOffset()
	if want < 0 && ok {
		t.Fatalf("first unstable offset %s: got %d, want none", when, got)
	}
	if want >= 0 && !ok {
		t.Fatalf("first unstable offset %s: got none, want %d", when, want)
	}
	expect.RequireEqual(t, "first unstable offset "+when, got, max(want, 0))
}

func TestTransactions_TXN_19_22_31_markers_move_the_first_unstable_offset_and_list_aborts(t *testing.T) {
	for _, r := range restarts {
		t.Run(r.name, func(t *testing.T) {
			cfg := testConfig()
			cfg.SegmentBytes = 400
			l := openTest(t, testDirFS(t), cfg, OpenOptions{})
			wantFirstUnstable(t, "of an empty log", l, -1)

			mustAppend(t, l, produce{})    // 0
			mustAppend(t, l, txn(1, 0, 0)) // 1
			mustAppend(t, l, txn(2, 0, 0)) // 2
			mustAppend(t, l, txn(1, 0, 1)) // 3
			wantFirstUnstable(t, "with two open transactions", l, 1)
			expect.Equal(t, "producer 1 has an ongoing transaction", ongoing(l, 1, 0), true)
			expect.Equal(t, "producer 1 has an ongoing transaction in another epoch", ongoing(l, 1, 1), false)
			expect.Equal(t, "an unknown producer has an ongoing transaction", ongoing(l, 3, 0), false)
			_, err := appendAsLeader(l, testNow, 0, OriginClient, idem(1, 0, 2, 1).batch())
			expect.RequireErrorIs(t, "a plain batch within a transaction", err, ErrInvalidTxnState)

			endTxn(t, l, 1, 0, batch.ControlAbort, 3) // 4
			wantFirstUnstable(t, "before the marker is replicated", l, 1)
			l.SetHighWatermark(4)
			wantFirstUnstable(t, "with the high watermark at the marker", l, 1)
			l.SetHighWatermark(5)
			wantFirstUnstable(t, "after the marker is replicated", l, 2)

			endTxn(t, l, 2, 0, batch.ControlCommit, 0) // 5
			mustAppend(t, l, txn(1, 0, 2))             // 6
			mustAppend(t, l, txn(2, 0, 1))             // 7
			endTxn(t, l, 2, 0, batch.ControlAbort, 0)  // 8
			l.SetHighWatermark(9)
			wantFirstUnstable(t, "with a new open transaction", l, 6)

			l = r.fn(t, l)
			l.SetHighWatermark(9)
			wantFirstUnstable(t, r.name, l, 6)
			for _, c := range []struct {
				from, upTo int64
				want       []AbortedTxn
			}{
				{0, 9, []AbortedTxn{{1, 1, 4, 2}, {2, 7, 8, 6}}},
				{0, 2, []AbortedTxn{{1, 1, 4, 2}}},
				{5, 9, []AbortedTxn{{2, 7, 8, 6}}},
				{9, 9, []AbortedTxn{}}, // empty, and not nil
				{0, 1, []AbortedTxn{}},
			} {
				expect.RequireEqual(t, fmt.Sprintf("aborted transactions in [%d, %d)", c.from, c.upTo),
					mustListAborted(t, l, c.from, c.upTo), c.want)
			}

			// The log rejects the marker of a stale coordinator, and a marker with a newer epoch fences the producer.
			_, err = appendAsLeader(l, testNow, 0, OriginCoordinator, batch.EndTxnMarker(testNow, 1, 0, batch.ControlAbort, 2))
			expect.RequireErrorIs(t, "marker of a stale coordinator", err, ErrCoordinatorFenced)
			endTxn(t, l, 1, 1, batch.ControlAbort, 3) // TV2: the marker bumps the epoch
			l.SetHighWatermark(10)
			wantFirstUnstable(t, "after all transactions have ended", l, -1)

			// A late batch must not reopen the transaction (TXN-20).
			_, err = appendAsLeader(l, testNow, 0, OriginClient, txn(1, 0, 3).batch())
			expect.RequireErrorIs(t, "a late batch of the old epoch", err, ErrInvalidProducerEpoch)
			expect.RequireEqual(t, "sequence 0 of the new epoch is a duplicate", mustAppend(t, l, txn(1, 1, 0)).Duplicate, false)
			wantFirstUnstable(t, "in the new epoch", l, 10)
		})
	}
}

func TestTransactions_clients_write_no_markers(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	_, err := appendAsLeader(l, testNow, 0, OriginClient, batch.EndTxnMarker(testNow, 1, 0, batch.ControlAbort, 2))
	expect.RequireErrorIs(t, "a client's marker", err, ErrInvalidRecord)

	// A coordinator's batches carry no sequence (offsets committed in a transaction).
	p := txn(1, 0, -1)
	for i := range 2 {
		_, err := appendAsLeader(l, testNow, 0, OriginCoordinator, p.batch())
		expect.RequireNoError(t, fmt.Sprintf("a coordinator's batch %d", i), err)
	}
	endTxn(t, l, 1, 0, batch.ControlCommit, 0)
	expect.Equal(t, "log end offset", l.LogEndOffset(), 3)
}

func TestTransactions_many_aborts_fill_the_index_file(t *testing.T) {
	cfg := testConfig()
	cfg.SegmentBytes = 1 << 20
	l := openTest(t, testDirFS(t), cfg, OpenOptions{})
	for i := range 100 {
		mustAppend(t, l, txn(1, 0, int32(i)))
		endTxn(t, l, 1, 0, batch.ControlAbort, 0)
	}

	for _, reopen := range restarts[:4] {
		l = reopen.fn(t, l)
		got := mustListAborted(t, l, 0, 200)
		expect.RequireEqual(t, "aborted transactions "+reopen.name, len(got), 100)
		expect.RequireEqual(t, "last aborted transaction "+reopen.name, got[99], AbortedTxn{1, 198, 199, 200})
	}

	l = reopenClean(t, l)
	testkit.Check(t, l.Sync())
	expect.Equal(t, "size of the transaction index", len(slurp(t, l.fs, "/data/t-0/00000000000000000000.txnindex")),
		100*34)
}
