package storage

import (
	"encoding/hex"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"testing"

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
			if err := sendTxn(l, txn(1, 0, 1), &seen); !errors.Is(err, c.want) {
				t.Fatalf("a late record: %v", err)
			}
			l.SetHighWatermark(l.LogEndOffset())
			if at, open := l.FirstUnstableOffset(); open || l.LogEndOffset() != end {
				t.Fatalf("a transaction is open at %d, the log ends at %d and not at %d", at, l.LogEndOffset(), end)
			}
		})
	}
}

func TestTransactions_TXN_20_a_timely_verification_allows_the_write(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	seen, ongoing := l.TxnPoint(1, 0, batch.NoSequence)
	if ongoing {
		t.Fatal("open")
	}
	testkit.Check(t, sendTxn(l, txn(1, 0, 0), &seen))
	// Two requests called TxnPoint at the same time. The second one's record joins the transaction that the first one
	// began.
	testkit.Check(t, sendTxn(l, txn(1, 0, 1), &seen))
	testkit.Check(t, marker1(l, 0, false))
	seen, _ = l.TxnPoint(1, 0, batch.NoSequence)
	if err := sendTxn(l, txn(1, 0, 2), &seen); err != nil {
		t.Fatalf("the next transaction: %v", err)
	}
	// The epoch may rise without a marker in between: the producer called InitProducerId with nothing open in this log.
	testkit.Check(t, marker1(l, 0, false))
	seen, _ = l.TxnPoint(1, 1, batch.NoSequence)
	testkit.Check(t, sendTxn(l, txn(1, 1, 0), &seen))
}

func TestTransactions_TXN_21_a_marker_as_Kafka_writes_it(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	mustAppend(t, l, txn(1, 2, 0))
	info := endTxn(t, l, 1, 3, batch.ControlCommit, 7)
	if info.FirstOffset != 1 || info.LastOffset != 1 || l.LogEndOffset() != 2 {
		t.Fatalf("%+v: a marker takes one offset", info)
	}
	r, err := l.Read(1, 2, 1000, true)
	testkit.Check(t, err)
	b := contents(t, r)
	h, err := batch.ParseHeader(b)
	if err != nil || !h.IsControl() || !h.IsTransactional() || h.ProducerID != 1 || h.ProducerEpoch != 3 ||
		h.BaseSequence != -1 || h.NumRecords != 1 {
		t.Fatalf("%+v %v", h, err)
	}
	if err := batch.EachRecord(b, 1000, func(_ int, r batch.Record) error {
		if key, value := hex.EncodeToString(r.Key), hex.EncodeToString(r.Value); key != "00000001" ||
			value != "000000000007" {
			t.Errorf("key %s, value %s", key, value)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

func TestTransactions_TXN_33_a_stale_bumped_epoch_ends_nothing(t *testing.T) {
	for _, r := range restarts {
		t.Run(r.name, func(t *testing.T) {
			l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
			mustAppend(t, l, txn(1, 4, 0))
			l = r.fn(t, l)
			for _, epoch := range []int16{3, 4} { // a repeated or late marker of the previous transaction
				if err := marker1(l, epoch, true); !errors.Is(err, ErrInvalidProducerEpoch) {
					t.Fatalf("a marker of epoch %d: %v", epoch, err)
				}
			}
			if !ongoing(l, 1, 4) {
				t.Fatal("the transaction was ended by a marker of an earlier one")
			}
			testkit.Check(t, marker1(l, 5, true))
			if err := marker1(l, 5, true); err != nil {
				t.Fatalf("the same marker again does no harm: %v", err)
			}
			if _, err := appendAsLeader(l, testNow, 0, OriginClient, txn(1, 4, 1).batch()); !errors.Is(err,
				ErrInvalidProducerEpoch) {
				t.Fatal(err)
			}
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
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("aborted within [%d, %d): %v, %v\nwant %v", from, upTo, got, err, want)
	}
}

func TestTransactions_TXN_31_index_after_truncation(t *testing.T) {
	for _, r := range restarts {
		t.Run(r.name, func(t *testing.T) {
			l := abortedLog(t)
			// This is in the middle of the sixth transaction, which becomes open again.
			testkit.Check(t, l.TruncateTo(22))
			l = r.fn(t, l)
			l.SetHighWatermark(22)
			wantAborted(t, l, 0, 22, 0, 5)
			if at, open := l.FirstUnstableOffset(); !open || at != 20 {
				t.Fatalf("first unstable %d, %v", at, open)
			}
			endTxn(t, l, 1, 0, batch.ControlCommit, 0)
			l.SetHighWatermark(23)
			wantAborted(t, l, 0, 23, 0, 5)
			if _, open := l.FirstUnstableOffset(); open {
				t.Fatal("unstable")
			}
		})
	}
}

func TestTransactions_TXN_31_index_after_retention(t *testing.T) {
	for _, r := range restarts[:4] {
		t.Run(r.name, func(t *testing.T) {
			l := abortedLog(t)
			testkit.Check(t, l.AdvanceLogStart(18))
			if n, err := l.ApplyRetention(testNow, l.LogEndOffset()); err != nil || n == 0 {
				t.Fatal(n, err)
			}
			l = r.fn(t, l)
			// The log start is in the middle of transaction 4. It is still listed, because of its records after the log start.
			wantAborted(t, l, 18, 40, 4, 10)
			wantAborted(t, l, 30, 33, 7, 9)
		})
	}
}

func TestTransactions_TXN_31_index_after_compaction(t *testing.T) {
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
			if a.ProducerID != 1 {
				t.Fatalf("%v was not aborted", a)
			}
		}
		for _, s := range readStored(t, l.Log, 1<<20) {
			if strings.Contains(s.String(), "a=") {
				t.Fatalf("an aborted record was kept: %v", s)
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
		var rejected *AppendError
		if !errors.As(err, &rejected) || !errors.Is(err, ErrTooManyProducers) ||
			!strings.Contains(rejected.Message, "partition t-0 has 40") {
			t.Fatal(err)
		}
		if _, err := appendAsLeader(l, testNow, 0, OriginCoordinator, batch.EndTxnMarker(testNow, pid, 0, batch.ControlAbort,
			0)); err != nil {
			t.Fatalf("a transaction could never end: %v", err)
		}
		mustAppend(t, l, idem(1000+pid, 0, 0, 1))
	}
	if n := len(l.Producers()); n > hardLimitFactor*most+2 {
		t.Fatalf("%d producers", n)
	}
	for pid := range int64(hardLimitFactor * most) {
		if !ongoing(l, pid, 0) {
			t.Fatalf("transaction %d is forgotten", pid)
		}
	}
	endTxn(t, l, 0, 0, batch.ControlCommit, 0)
	mustAppend(t, l, txn(100, 0, 0))
}

func TestIdempotence_IDEM_11_what_100000_producers_take(t *testing.T) {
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
		if t.Logf("%d batches: %d bytes each", batches, per); per > limit || per < 50 {
			t.Errorf("%d batches: %d bytes each", batches, per)
		}
		s.expire(testNow+1050, n)
		if len(s.producers) != 49_000 {
			t.Fatalf("%d left of those that weren't silent for too long", len(s.producers))
		}
		runtime.KeepAlive(&s)
	}
}

// A producer's first batch is rejected because its coordinator is still loading, but the second one on the same
// connection passes. The log must reject the second one too: otherwise the first could never be written.
func TestTransactions_TXN_16_IDEM_07_a_first_batch_that_was_rejected_is_not_overtaken(t *testing.T) {
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	first, _ := l.TxnPoint(1, 0, 0) // the coordinator then rejects this batch
	second, _ := l.TxnPoint(1, 0, 1)
	if err := sendTxn(l, txn(1, 0, 1), &second); !errors.Is(err, ErrOutOfOrderSequence) {
		t.Fatalf("the second one: %v", err)
	}
	if err := sendTxn(l, txn(1, 0, 0), &first); err != nil {
		t.Fatalf("the first one again: %v", err)
	}
	if err := sendTxn(l, txn(1, 0, 1), nil); err != nil {
		t.Fatalf("the second one again: %v", err)
	}
	// A producer whose state was evicted may continue with any sequence.
	point, _ := l.TxnPoint(2, 5, 70)
	if err := sendTxn(l, txn(2, 5, 70), &point); err != nil {
		t.Fatalf("a producer that was forgotten: %v", err)
	}
	// The expected sequence is for one epoch only: a later epoch may begin with any sequence.
	_, _ = l.TxnPoint(3, 0, 0)
	point, _ = l.TxnPoint(3, 1, 4)
	if err := sendTxn(l, txn(3, 1, 4), &point); err != nil {
		t.Fatalf("a later epoch: %v", err)
	}
	for id := range int64(maxExpected + 10) {
		_, _ = l.TxnPoint(100+id, 0, 0)
	}
	if n := len(l.producers.expected); n > maxExpected {
		t.Fatalf("%d producers are waited for", n)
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
		if err := sendTxn(l, p, look(p, true)); !errors.Is(err, ErrOutOfOrderSequence) || l.LogEndOffset() != 0 {
			t.Fatalf("sequence %d: %v, the log ends at %d", p.seq, err, l.LogEndOffset())
		}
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
		if err := sendTxn(l, c.p, look(c.p, c.fromZero)); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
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
	if err := send(0); !errors.Is(err, ErrNoSpace) {
		t.Fatalf("a full disk: %v", err)
	}
	mem.SetFault(nil)
	if err := send(1); !errors.Is(err, ErrOutOfOrderSequence) {
		t.Fatalf("the second batch: %v", err)
	}
	for seq := range int32(2) {
		if err := send(seq); err != nil {
			t.Fatalf("batch %d again: %v", seq, err)
		}
	}
	// Batches that were rejected before they reached the log count too.
	missing := batchtest.Parse(produce{producer: true, pid: 2, seq: 0, n: 1, size: 30}.batch())
	l.RecordRejectedBatch(&missing.Header)
	_, err := appendAsLeader(l, testNow, 0, OriginClient, produce{producer: true, pid: 2, seq: 1, n: 1, size: 30}.batch())
	if !errors.Is(err, ErrOutOfOrderSequence) {
		t.Fatalf("behind one that was sent away: %v", err)
	}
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
		if first, open := l.FirstUnstableOffset(); !open || first != 1 {
			t.Errorf("a reader is told %d, %v", first, open)
		}
		return nil
	})
	testkit.Check(t, l.TruncateTo(l.LogEndOffset()-1))
	if looks < 10 {
		t.Errorf("only %d looks", looks)
	}
}
