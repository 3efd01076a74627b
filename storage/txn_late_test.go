package storage

import (
	"encoding/hex"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// sendTxn appends a transactional record like a produce request that has called TxnPoint before; seen is its result.
func sendTxn(l *Log, p produce, seen *TxnPoint) error {
	_, err := l.AppendAsLeader(LeaderAppend{NowMillis: testNow, Origin: OriginClient, Batch: batchtest.Parse(p.batch()),
		Verified: seen})
	return err
}

func marker1(l *Log, epoch int16, raised bool) error {
	_, err := l.AppendAsLeader(LeaderAppend{
		NowMillis: testNow, Origin: OriginCoordinator, BumpedEpoch: raised, Batch: batchtest.Parse(batch.EndTxnMarker(testNow,
			1, epoch,
			batch.ControlAbort, 0)),
	})
	return err
}

func TestTransactions_TXN_20_a_late_record_opens_no_transaction(t *testing.T) {
	for _, c := range []struct {
		name string
		// before fills the log before TxnPoint is called. The marker, with epoch, is appended after that call.
		before func(l *Log) error
		epoch  int16
		raised bool
		want   error
	}{
		{"first protocol, asked before the end", func(l *Log) error { return nil }, 0, false, ErrStaleVerification},
		{"first protocol, seen open before the end",
			func(l *Log) error { return sendTxn(l, txn(1, 0, 0), &TxnPoint{epoch: batch.NoProducerEpoch}) }, 0, false,
			ErrStaleVerification},
		{"second protocol, asked before the end", func(l *Log) error { return nil }, 1, true, ErrStaleVerification},
		{"second protocol, seen open before the end",
			func(l *Log) error { return sendTxn(l, txn(1, 0, 0), &TxnPoint{epoch: batch.NoProducerEpoch}) }, 1, true,
			ErrStaleVerification},
		{"known from an earlier transaction", func(l *Log) error {
			return errors.Join(sendTxn(l, txn(1, 0, 0), &TxnPoint{epoch: batch.NoProducerEpoch}), marker1(l, 0, false))
		}, 0, false, ErrStaleVerification},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
			testkit.Check(t, c.before(l))
			seen, _ := l.TxnPoint(1, 0, batch.NoSequence)
			testkit.Check(t, marker1(l, c.epoch, c.raised))
			end := l.LogEndOffset()

			expect.RequireErrorIs(t, "a late record", sendTxn(l, txn(1, 0, 1), &seen), c.want)
			l.SetHighWatermark(l.LogEndOffset())
			wantFirstUnstable(t, "after the late record", l, -1)
			expect.Equal(t, "log end offset after the late record", l.LogEndOffset(), end)
		})
	}
}

func TestTransactions_TXN_20_a_timely_verification_allows_the_write(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	seen, ongoing := l.TxnPoint(1, 0, batch.NoSequence)
	expect.RequireEqual(t, "a new producer has an ongoing transaction", ongoing, false)
	testkit.Check(t, sendTxn(l, txn(1, 0, 0), &seen))
	// Two requests called TxnPoint at the same time. The second one's record joins the transaction that the first one
	// began.
	testkit.Check(t, sendTxn(l, txn(1, 0, 1), &seen))
	testkit.Check(t, marker1(l, 0, false))
	seen, _ = l.TxnPoint(1, 0, batch.NoSequence)
	expect.RequireNoError(t, "first record of the next transaction", sendTxn(l, txn(1, 0, 2), &seen))
	// The epoch may rise without a marker in between: the producer called InitProducerId with nothing open in this log.
	testkit.Check(t, marker1(l, 0, false))
	seen, _ = l.TxnPoint(1, 1, batch.NoSequence)
	testkit.Check(t, sendTxn(l, txn(1, 1, 0), &seen))
}

func TestTransactions_TXN_21_a_marker_has_Kafkas_format(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	mustAppend(t, l, txn(1, 2, 0))
	info := endTxn(t, l, 1, 3, batch.ControlCommit, 7)
	expect.Equal(t, "first offset of the marker", info.FirstOffset, 1)
	expect.Equal(t, "last offset of the marker", info.LastOffset, 1)
	expect.RequireEqual(t, "log end offset", l.LogEndOffset(), 2)

	r, err := l.Read(1, 2, 1000, true)
	testkit.Check(t, err)
	b := contents(t, r)
	h, err := batch.ParseHeader(b)
	expect.RequireNoError(t, "parsing the marker's header", err)
	expect.Equal(t, "the marker is a control batch", h.IsControl(), true)
	expect.Equal(t, "the marker is transactional", h.IsTransactional(), true)
	expect.Equal(t, "producer ID", h.ProducerID, 1)
	expect.Equal(t, "producer epoch", h.ProducerEpoch, 3)
	expect.Equal(t, "base sequence", h.BaseSequence, -1)
	expect.Equal(t, "records", h.NumRecords, 1)
	testkit.Check(t, batch.EachRecord(b, 1000, func(_ int, r batch.Record) error {
		expect.Equal(t, "key of the marker", hex.EncodeToString(r.Key), "00000001")
		expect.Equal(t, "value of the marker", hex.EncodeToString(r.Value), "000000000007")
		return nil
	}))
}

func TestTransactions_TXN_33_a_stale_bumped_epoch_ends_nothing(t *testing.T) {
	for _, r := range restarts {
		t.Run(r.name, func(t *testing.T) {
			l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
			mustAppend(t, l, txn(1, 4, 0))
			l = r.fn(t, l)

			for _, epoch := range []int16{3, 4} { // a repeated or late marker of the previous transaction
				expect.RequireErrorIs(t, fmt.Sprintf("marker of epoch %d", epoch), marker1(l, epoch, true), ErrInvalidProducerEpoch)
			}
			expect.RequireEqual(t, "the transaction is ongoing after the stale markers", ongoing(l, 1, 4), true)

			testkit.Check(t, marker1(l, 5, true))
			expect.RequireNoError(t, "the same marker again", marker1(l, 5, true))
			_, err := appendAsLeader(l, testNow, 0, OriginClient, txn(1, 4, 1).batch())
			expect.ErrorIs(t, "append in the old epoch", err, ErrInvalidProducerEpoch)
		})
	}
}

// abortedLog returns a log with ten aborted transactions in several segments. Transaction i has the offsets 4i to 4i+3:
// a record of its own, a plain record, another one of its own, and its marker.
func abortedLog(t *testing.T) *Log {
	cfg := testConfig()
	cfg.SegmentBytes = 600
	l := openTest(t, testDirFS(t), cfg, OpenOptions{})
	for i := range 10 {
		mustAppend(t, l, txn(1, 0, int32(2*i)))
		mustAppend(t, l, produce{size: 30})
		mustAppend(t, l, txn(1, 0, int32(2*i+1)))
		endTxn(t, l, 1, 0, batch.ControlAbort, 0)
	}
	l.SetHighWatermark(l.LogEndOffset())
	return l
}

func wantAborted(t *testing.T, l *Log, from, upTo int64, first, last int) {
	t.Helper()
	var want []AbortedTxn
	for i := first; i < last; i++ {
		want = append(want, AbortedTxn{ProducerID: 1, FirstOffset: int64(4 * i), LastOffset: int64(4*i + 3),
			LastStableOffset: int64(4*i + 4)})
	}
	got, err := l.AbortedTxns(from, upTo)
	what := fmt.Sprintf("aborted transactions in [%d, %d)", from, upTo)
	expect.RequireNoError(t, what, err)
	expect.RequireEqual(t, what, got, want, cmpopts.EquateEmpty())
}

func TestTransactions_TXN_31_a_truncation_removes_index_entries_and_reopens_a_transaction(t *testing.T) {
	for _, r := range restarts {
		t.Run(r.name, func(t *testing.T) {
			l := abortedLog(t)
			// This is in the middle of the sixth transaction, which becomes open again.
			testkit.Check(t, l.TruncateTo(22))
			l = r.fn(t, l)
			l.SetHighWatermark(22)
			wantAborted(t, l, 0, 22, 0, 5)
			wantFirstUnstable(t, "after the truncation", l, 20)
			endTxn(t, l, 1, 0, batch.ControlCommit, 0)
			l.SetHighWatermark(23)
			wantAborted(t, l, 0, 23, 0, 5)
			wantFirstUnstable(t, "after the commit", l, -1)
		})
	}
}

func TestTransactions_TXN_31_retention_keeps_the_index_entries_of_remaining_records(t *testing.T) {
	for _, r := range restarts[:4] {
		t.Run(r.name, func(t *testing.T) {
			l := abortedLog(t)
			testkit.Check(t, l.AdvanceLogStart(18))
			if mustRetain(t, l, testNow, l.LogEndOffset()) == 0 {
				t.Fatal("deleted segments: got none, want some")
			}
			l = r.fn(t, l)
			// The log start is in the middle of transaction 4. It is still listed, because of its records after the log start.
			wantAborted(t, l, 18, 40, 4, 10)
			wantAborted(t, l, 30, 33, 7, 9)
		})
	}
}

func TestTransactions_TXN_31_compaction_removes_aborted_records_and_lists_no_committed_transaction(t *testing.T) {
	for _, clean := range []bool{true, false} {
		l := openClean(t, cleanConfig())
		for i := range 3 {
			l.send(send{pid: 1, seq: int32(i), txn: true, records: []kv{{"a", fmt.Sprint(i)}}})
			l.end(1, batch.ControlAbort)
			l.newSegment()
		}
		l.send(send{pid: 2, txn: true, records: []kv{{"b", "kept"}}})
		l.end(2, batch.ControlCommit)
		l.newSegment()
		l.compact()
		l.reopen(clean)
		// Of the aborted transactions only markers are left, which need no entry. There may still be entries, for readers
		// that got the records before the compaction.
		got, err := l.AbortedTxns(0, l.LogEndOffset())
		testkit.Check(t, err)
		for _, a := range got {
			expect.RequireEqual(t, fmt.Sprintf("producer of the aborted transaction %v (clean restart: %t)", a, clean),
				a.ProducerID, 1)
		}
		for _, s := range readStored(t, l.Log, 1<<20) {
			if strings.Contains(s.String(), "a=") {
				t.Fatalf("after the compaction (clean restart: %t): got the aborted batch %v, want its record removed", clean, s)
			}
		}
	}
}

func TestTransactions_TXN_23_a_marker_is_accepted_when_there_are_too_many_transactions(t *testing.T) {
	const most = 4
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{MaxProducers: most})
	for pid := range int64(hardLimitFactor * most) {
		mustAppend(t, l, txn(pid, 0, 0))
	}

	// First records of further transactions are rejected. Their coordinator still writes markers, because it has added the
	// partition to these transactions.
	for pid := int64(100); pid < 200; pid++ {
		_, err := appendAsLeader(l, testNow, 0, OriginClient, txn(pid, 0, 0).batch())
		expect.RequireErrorIs(t, fmt.Sprintf("first record of producer %d", pid), err, ErrTooManyProducers)
		var rejected *AppendError
		if !errors.As(err, &rejected) {
			t.Fatalf("type of the error: got %T, want *AppendError", err)
		}
		if want := "partition t-0 has 40"; !strings.Contains(rejected.Message, want) {
			t.Fatalf("message of the error: got %q, want one that contains %q", rejected.Message, want)
		}
		_, err = appendAsLeader(l, testNow, 0, OriginCoordinator, batch.EndTxnMarker(testNow, pid, 0, batch.ControlAbort, 0))
		expect.RequireNoError(t, fmt.Sprintf("marker for producer %d", pid), err)
		mustAppend(t, l, idem(1000+pid, 0, 0, 1))
	}

	if n := len(l.Producers()); n > hardLimitFactor*most+2 {
		t.Fatalf("producers: got %d, want at most %d", n, hardLimitFactor*most+2)
	}
	for pid := range int64(hardLimitFactor * most) {
		expect.RequireEqual(t, fmt.Sprintf("the transaction of producer %d is ongoing", pid), ongoing(l, pid, 0), true)
	}
	endTxn(t, l, 0, 0, batch.ControlCommit, 0)
	mustAppend(t, l, txn(100, 0, 0))
}

func TestIdempotence_IDEM_11_100000_producers_need_a_few_hundred_bytes_each(t *testing.T) {
	if testing.Short() {
		t.Skip("builds 100,000 producers")
	}
	const n = 100_000
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	for batches, limit := range map[int32]uint64{1: 220, dedupWindow: 330} {
		s := producerState{maxProducers: n, expiryMillis: 1000}
		before := heap()
		for pid := range int64(n) {
			for i := range batches {
				h := batch.Header{ProducerID: pid, BaseSequence: i, NumRecords: 1, BaseOffset: pid*dedupWindow + int64(i),
					Magic: batch.Magic}
				s.apply(testNow+pid/1000, &h, nil)
			}
		}
		per := (heap() - before) / n
		t.Logf("%d batches: %d bytes each", batches, per)
		if per < 50 || per > limit {
			t.Errorf("bytes for a producer with %d batches: got %d, want 50 to %d", batches, per, limit)
		}
		s.expire(testNow+1050, n)
		expect.RequireEqual(t, "producers after the idle ones have expired", len(s.producers), 49_000)
		runtime.KeepAlive(&s)
	}
}

// A producer's first batch is rejected because its coordinator is still loading, but the second one on the same
// connection passes. The log must reject the second one too: otherwise the first could never be written.
func TestTransactions_TXN_16_IDEM_07_a_first_batch_that_was_rejected_is_not_overtaken(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	first, _ := l.TxnPoint(1, 0, 0) // the coordinator then rejects this batch
	second, _ := l.TxnPoint(1, 0, 1)
	expect.RequireErrorIs(t, "the second batch", sendTxn(l, txn(1, 0, 1), &second), ErrOutOfOrderSequence)
	expect.RequireNoError(t, "retry of the first batch", sendTxn(l, txn(1, 0, 0), &first))
	expect.RequireNoError(t, "retry of the second batch", sendTxn(l, txn(1, 0, 1), nil))

	// A producer whose state was evicted may continue with any sequence.
	point, _ := l.TxnPoint(2, 5, 70)
	expect.RequireNoError(t, "batch of an evicted producer", sendTxn(l, txn(2, 5, 70), &point))

	// The expected sequence is for one epoch only: a later epoch may begin with any sequence.
	_, _ = l.TxnPoint(3, 0, 0)
	point, _ = l.TxnPoint(3, 1, 4)
	expect.RequireNoError(t, "first batch of a later epoch", sendTxn(l, txn(3, 1, 4), &point))

	for id := range int64(maxExpected + 10) {
		_, _ = l.TxnPoint(100+id, 0, 0)
	}
	if n := len(l.producers.expected); n > maxExpected {
		t.Fatalf("producers with an expected sequence: got %d, want at most %d", n, maxExpected)
	}
}

// A producer with a new epoch for each transaction begins each one at sequence 0. If the first sequence is another one,
// records before it are lost, and committing the rest would leave a hole. Producers of transaction version 1 continue
// their sequence, even if the log has evicted them.
func TestTransactions_IDEM_07_what_follows_lost_records_is_rejected(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	look := func(p produce, fromZero bool) *TxnPoint {
		seen, _ := l.TxnPoint(p.pid, p.epoch, p.seq)
		seen.FromZero = fromZero
		return &seen
	}
	for _, p := range []produce{txn(1, 0, 2), txn(1, 4, 1)} {
		what := fmt.Sprintf("first batch of epoch %d with sequence %d", p.epoch, p.seq)
		expect.RequireErrorIs(t, what, sendTxn(l, p, look(p, true)), ErrOutOfOrderSequence)
		expect.RequireEqual(t, "log end offset after the "+what, l.LogEndOffset(), 0)
	}

	for _, c := range []struct {
		name     string
		p        produce
		fromZero bool
	}{
		{"the beginning", txn(1, 4, 0), true},
		{"what follows it", txn(1, 4, 1), true},
		{"the first protocol", txn(2, 0, 70), false},
		{"no transaction", idem(3, 0, 70, 1), true},
	} {
		expect.ErrorIs(t, "append of "+c.name, sendTxn(l, c.p, look(c.p, c.fromZero)), nil)
	}
}

// The same without a transaction: the first batch is rejected because the disk is full, but there is space for the
// second.
func TestAppend_IDEM_07_a_first_batch_that_found_no_space_is_not_overtaken(t *testing.T) {
	mem := vfs.NewMem(vfs.MemOptions{})
	l := openTest(t, mem, testConfig(), OpenOptions{})
	send := func(seq int32) error {
		_, err := appendAsLeader(l, testNow, 0, OriginClient, produce{producer: true, pid: 1, seq: seq, n: 1,
			size: 30}.batch())
		return err
	}

	mem.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite }, syscall.ENOSPC))
	expect.RequireErrorIs(t, "the first batch, on a full disk", send(0), ErrNoSpace)
	mem.SetFault(nil)
	expect.RequireErrorIs(t, "the second batch", send(1), ErrOutOfOrderSequence)
	for seq := range int32(2) {
		expect.RequireNoError(t, fmt.Sprintf("retry of batch %d", seq), send(seq))
	}

	// Batches that were rejected before they reached the log count too.
	missing := batchtest.Parse(produce{producer: true, pid: 2, seq: 0, n: 1, size: 30}.batch())
	l.RecordRejectedBatch(&missing.Header)
	_, err := appendAsLeader(l, testNow, 0, OriginClient, produce{producer: true, pid: 2, seq: 1, n: 1, size: 30}.batch())
	expect.ErrorIs(t, "batch after one that was rejected before it reached the log", err, ErrOutOfOrderSequence)
}

// While a follower truncates its log and rebuilds the producer state, its consumers use the old last stable offset
// (TXN-22).
func TestTransactions_TXN_22_an_open_transaction_stays_hidden_while_a_log_is_truncated(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	mustAppend(t, l, idem(1, 0, 0, 1))
	mustAppend(t, l, txn(2, 0, 0))
	for i := range int32(20) {
		mustAppend(t, l, idem(1, 0, 1+i, 1))
	}
	l.SetHighWatermark(l.LogEndOffset() - 1)

	looks := 0
	fsys.SetFault(func(vfs.Op) error {
		looks++
		first, open := l.FirstUnstableOffset()
		expect.Equal(t, "a transaction is open during the truncation", open, true)
		expect.Equal(t, "first unstable offset during the truncation", first, 1)
		return nil
	})
	testkit.Check(t, l.TruncateTo(l.LogEndOffset()-1))
	if looks < 10 {
		t.Errorf("file operations of the truncation: got %d, want at least 10", looks)
	}
}
