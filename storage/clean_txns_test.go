package storage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestClean_COMPACT_06_COMPACT_07_removes_aborted_records_first_and_markers_after_their_horizon(t *testing.T) {
	cfg := cleanConfig()
	cfg.DeleteRetentionMillis = 1000
	l := openClean(t, cfg)
	l.put(kv{"a", "1"}, kv{"b", "1"})
	l.send(send{records: []kv{{"a", "aborted"}, {"z", "aborted"}}, pid: 1, txn: true})
	l.send(send{records: []kv{{"b", "2"}}, pid: 2, txn: true})
	l.end(1, batch.ControlAbort)
	l.end(2, batch.ControlCommit)
	l.put(kv{"c", "1"})
	l.newSegment()
	// The producers append more, so that none of the batches above is a producer's last one.
	l.send(send{records: []kv{{"p1", "1"}}, pid: 1, seq: 2})
	l.send(send{records: []kv{{"p2", "1"}}, pid: 2, seq: 1})
	tail := []string{"8-8 pid 1/0 seq 2 8:p1=1", "9-9 pid 2/0 seq 1 9:p2=1"}

	l.compact()
	l.want(append([]string{"0-1 0:a=1", "4-4 pid 2/0 seq 0 txn 4:b=2", "5-5 pid 1/0 seq -1 txn abort",
		"6-6 pid 2/0 seq -1 txn commit", "7-7 7:c=1"}, tail...)...)
	// A consumer that has read the records before the compaction must still learn that they were aborted.
	expect.RequireEqual(t, "aborted transactions after the first compaction", len(mustListAborted(t, l.Log, 0, 8)), 1)

	again := func() {
		l.newSegment()
		l.put(kv{"d", "1"})
		l.newSegment()
		l.compact()
	}
	again() // the abort marker has no records left, so it gets a delete horizon
	l.want("0-1 0:a=1", "4-4 pid 2/0 seq 0 txn 4:b=2", "5-5 pid 1/0 seq -1 txn horizon 1000 abort",
		"6-6 pid 2/0 seq -1 txn commit", "7-7 7:c=1",
		tail[0], tail[1], "10-10 10:d=1")
	expect.RequireEqual(t, "aborted transactions after the second compaction", mustListAborted(t, l.Log, 0, 11), nil,
		cmpopts.EquateEmpty())

	l.now += 1000
	again()
	l.want("0-1 0:a=1", "4-4 pid 2/0 seq 0 txn 4:b=2", "6-6 pid 2/0 seq -1 txn commit", "7-7 7:c=1", tail[0], tail[1],
		"11-11 11:d=1")

	// A commit marker is removed in the same way once the transaction's records are replaced.
	l.put(kv{"b", "3"})
	again()
	again()
	l.want("0-1 0:a=1", "6-6 pid 2/0 seq -1 txn horizon 2000 commit", "7-7 7:c=1", tail[0], tail[1], "12-12 12:b=3",
		"14-14 14:d=1")
	l.reopen(false)
	l.now += 1000
	again()
	l.want("0-1 0:a=1", "7-7 7:c=1", tail[0], tail[1], "12-12 12:b=3", "15-15 15:d=1")
}

func TestClean_COMPACT_06_a_marker_is_durable_before_its_aborted_records_are_removed(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.send(send{records: []kv{{"a", "1"}}, pid: 1, txn: true})
	l.newSegment()
	l.end(1, batch.ControlAbort) // in the active segment, which isn't synced yet
	l.send(send{records: []kv{{"b", "1"}}, pid: 1, seq: 1})
	before := l.LogEndOffset()
	l.compact()
	l.want("0-0 pid 1/0 seq 0 txn empty", "1-1 pid 1/0 seq -1 txn abort", "2-2 pid 1/0 seq 1 2:b=1")
	if l.DurableEndOffset() < before {
		t.Fatalf("durable end offset after the compaction: got %d, want at least %d", l.DurableEndOffset(), before)
	}
}

func TestClean_COMPACT_06_aborted_records_never_win(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.put(kv{"a", "1"})
	l.send(send{records: []kv{{"a", "aborted"}}, pid: 1, txn: true})
	l.newSegment()
	l.put(kv{"b", "1"})
	l.end(1, batch.ControlAbort) // in a later segment than the record
	l.newSegment()
	l.compact()
	got := withRecords(readStored(t, l.Log, 1<<20))
	expect.RequireEqual(t, "batches with records", len(got), 3)
	expect.Equal(t, "first batch", got[0].String(), "0-0 0:a=1")
}

// A producer snapshot may contain an open transaction whose marker has since been cleaned away. A recovery from that
// snapshot would keep the transaction open forever.
func TestClean_COMPACT_07_a_transaction_without_its_marker_stays_ended(t *testing.T) {
	cfg := cleanConfig()
	cfg.DeleteRetentionMillis = 10
	l := openClean(t, cfg)
	l.send(send{records: []kv{{"a", "1"}}, pid: 1, txn: true})
	l.put(kv{"a", "1"})
	l.newSegment()
	if _, err := appendAsLeader(l, l.now, 0, OriginCoordinator, batch.EndTxnMarker(l.now, 1, 1, batch.ControlAbort,
		0)); err != nil {
		// the marker comes from a coordinator that raised the epoch
		t.Fatal(err)
	}

	small := cfg
	small.SegmentBytes = 1 // no segments are merged, so their snapshots stay, too
	for range 3 {
		l.put(kv{"a", "2"})
		l.newSegment()
		l.SetConfig(small)
		l.compact()
		l.SetConfig(cfg)
		l.now += 20
	}
	l.want("1-1 empty", "2-2 pid 1/1 seq -1 txn control", "3-3 empty", "4-4 empty", "5-5 5:a=2")

	l.Log = openTest(t, l.fs, l.Config(), OpenOptions{RecoveryPoint: 2, NowMillis: l.now})
	if first, open := l.FirstUnstableOffset(); open {
		t.Fatalf("first unstable offset after recovery: got %d, want none", first)
	}
}

func TestClean_COMPACT_08_the_last_batch_of_each_producer_stays(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.send(send{records: []kv{{"a", "1"}}, pid: 1})
	l.send(send{records: []kv{{"a", "2"}, {"b", "1"}}, pid: 1, seq: 1})
	l.send(send{records: []kv{{"c", "1"}}, pid: 2, codec: batch.LZ4})
	l.put(kv{"a", "3"}, kv{"b", "2"}, kv{"c", "2"})
	l.newSegment()
	l.compact()
	want := []string{"1-2 pid 1/0 seq 1 empty", "3-3 pid 2/0 seq 0 empty", "4-6 4:a=3 5:b=2 6:c=2"}
	l.want(want...)

	check := func(when string) {
		t.Helper()
		for _, c := range []struct {
			s    send
			at   int64
			want error
		}{
			{send{records: []kv{{"a", "2"}, {"b", "1"}}, pid: 1, seq: 1}, 1, nil},
			{send{records: []kv{{"c", "1"}}, pid: 2}, 3, nil},
			{send{records: []kv{{"x", "1"}}, pid: 1, seq: 5}, 0, ErrOutOfOrderSequence},
		} {
			info, err := appendAsLeader(l, l.now, 0, OriginClient, c.s.batch())
			what := fmt.Sprintf("append of sequence %d by producer %d %s", c.s.seq, c.s.pid, when)
			expect.RequireErrorIs(t, what, err, c.want)
			if err == nil {
				expect.RequireEqual(t, what+" is a duplicate", info.Duplicate, true)
				expect.RequireEqual(t, "first offset of the "+what, info.FirstOffset, c.at)
			}
		}
	}
	check("after the compaction")

	// Without snapshots, startup rebuilds the producer state from the batches, and so does a follower.
	for _, name := range dirOf(t, l.fs, "/data/t-0") {
		if strings.HasSuffix(name, suffixSnapshot) {
			testkit.Check(t, l.fs.Remove("/data/t-0/"+name))
		}
	}
	l.Log = openTest(t, l.fs, l.Config(), OpenOptions{RecoveryPoint: 0})
	check("after a start without snapshots")

	r, err := l.Read(0, l.LogEndOffset(), 1<<20, true)
	testkit.Check(t, err)
	b := contents(t, r)
	l.Log = openTest(t, testDirFS(t), l.Config(), OpenOptions{})
	if _, err := l.AppendAsFollower(l.now, b); err != nil {
		t.Fatal(err)
	}
	l.want(want...)
	check("on a follower")
}

func TestClean_an_aborted_transaction_ends_even_if_its_marker_is_lost(t *testing.T) {
	var txns cleanedTxns
	txns.add([]AbortedTxn{{ProducerID: 1, FirstOffset: 0, LastOffset: 1}, {ProducerID: 1, FirstOffset: 4, LastOffset: 5}})
	l := openClean(t, cleanConfig())
	l.send(send{records: []kv{{"a", "1"}}, pid: 1, txn: true})
	h := testkit.Must(batch.ParseHeader(testkit.Must(l.ReadIntact(OffsetRange{End: 1}, 1<<10)).Records))
	for i, aborted := range []bool{true, false, true} {
		h.BaseOffset = int64(2 * i)
		expect.Equal(t, fmt.Sprintf("the batch at offset %d is aborted", h.BaseOffset), txns.onDataBatch(&h), aborted)
	}
}

func TestRecords_that_are_corrupt_may_be_transactional(t *testing.T) {
	b := batch.NewBuilder().Append(1, nil, []byte("v")).Build()
	records := Records{Chunks: []vfs.Chunk{{Bytes: b}}, Bytes: int64(len(b))}
	expect.Equal(t, "an intact batch may be transactional", records.MayBeTransactional(), false)
	b[len(b)-1]++
	expect.Equal(t, "a corrupt batch may be transactional", records.MayBeTransactional(), true)
}
