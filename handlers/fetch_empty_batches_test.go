package handlers

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// compacted creates the topic "t", and compacts it into a layout with one batch for each letter: r has a record, e is
// empty, a has an aborted record, and m is its marker. A space ends a segment. What follows a slash isn't compacted.
func (b *dataBroker) compacted(t *testing.T, layout string) *storage.Log {
	t.Helper()
	b.create("t", 1)
	return b.compactInto(t, layout)
}

// compactInto is like compacted, for a topic that exists.
func (b *dataBroker) compactInto(t *testing.T, layout string) *storage.Log {
	t.Helper()
	p, err := b.node.Partition("t", 0)
	testkit.Check(t, err)
	l, err := p.Log()
	testkit.Check(t, err)

	const abortingProducer = 1 << 40
	var sequence int32
	for i, kind := range layout {
		switch kind {
		case 'r':
			b.append("t", 0, storage.OriginClient, batch.NewBuilder().Append(now(), fmt.Append(nil, i), []byte("v")).Build())
		case 'e': // compaction drops a record without a key, but keeps a producer's last batch
			b.append("t", 0, storage.OriginClient,
				batch.NewBuilder().SetProducer(int64(i), 0, 0).Append(now(), nil, nil).Build())
		case 'a':
			b.append("t", 0, storage.OriginClient,
				batch.NewBuilder().SetProducer(abortingProducer, 0, sequence).SetTransactional().Append(now(), nil, nil).Build())
			sequence++
		case 'm':
			b.append("t", 0, storage.OriginCoordinator, batch.EndTxnMarker(now(), abortingProducer, 0, batch.ControlAbort, 0))
		case ' ', '/':
			_, err := l.RollActive(now(), 1)
			testkit.Check(t, err)
		}
	}

	defer l.SetConfig(l.Config())
	unmerged := l.Config()
	unmerged.SegmentBytes = 1
	l.SetConfig(unmerged)
	_, err = l.Clean(storage.CleanRequest{NowMillis: now(), Keys: storage.NewOffsetMap(1<<20, 0.9)})
	testkit.Check(t, err)
	return l
}

func TestFetch_omits_empty_batches_before_version_12_and_with_read_committed(t *testing.T) {
	const all = 1 << 20
	for _, c := range []struct {
		name, layout string
		offset       int64
		maxBytes     int32
		want         []int64
		wantAborted  int
	}{
		{name: "in front, over many segments", layout: strings.Repeat("e ", 150) + "r/r", maxBytes: all, want: []int64{150}},
		{name: "in front, with a small fetch", layout: strings.Repeat("e", 2500) + "rr/r", maxBytes: 1, want: []int64{2500}},
		{name: "from within the run", layout: "re e e/r", offset: 2, maxBytes: all, want: []int64{4}},
		{name: "between records", layout: "reerreree/r", maxBytes: all, want: []int64{0, 3, 4, 6}},
		{name: "but not markers", layout: "e am e/r", maxBytes: all, want: []int64{2}},
		{name: "but not aborted records", layout: "e e/amr", maxBytes: all, want: []int64{2, 3, 4}, wantAborted: 1},
		{name: "with their aborted transactions", layout: "ra m/r", maxBytes: all, want: []int64{0}},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				b.compacted(t, c.layout)
				req := fetchOf(0, fetchTopicOf("t", 0, c.offset))
				req.IsolationLevel = 1
				req.Topics[0].Partitions[0].PartitionMaxBytes = c.maxBytes

				for v := int16(4); v <= 12; v++ {
					row := b.client.fetched(v, req)
					expect.Equal(t, fmt.Sprintf("base offsets in v%d", v), batches(t, row.RecordBatches), c.want)
					expect.Equal(t, fmt.Sprintf("aborted transactions in v%d", v), len(row.AbortedTransactions), c.wantAborted)
				}

				req.IsolationLevel = 0
				expect.Equal(t, "base offsets with read_uncommitted", batches(t, b.client.fetched(11, req).RecordBatches), c.want)
				for i, offset := range batches(t, b.client.fetched(12, req).RecordBatches) {
					expect.Equal(t, "base offset in v12", offset, c.offset+int64(i))
				}
			})
		})
	}
}

func TestFetch_sends_the_last_batch_if_only_empty_ones_remain(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		l := b.compacted(t, "ree ee eee/r")
		testkit.Check(t, l.TruncateTo(8))
		for offset := int64(1); offset < 8; offset++ {
			row := b.client.fetched(11, fetchOf(0, fetchTopicOf("t", 0, offset)))
			expect.Equal(t, fmt.Sprintf("base offsets from %d", offset), batches(t, row.RecordBatches), []int64{7})
		}
	})
}

func TestFetch_continues_behind_segments_without_records_from_version_12(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.compacted(t, "e ee e re r/r")
		for maxBytes, want := range map[int32][]int64{1: {0}, 3 * batch.HeaderSize: {0, 1, 2}, 1 << 20: {0, 1, 2, 3, 4, 5}} {
			req := fetchOf(0, fetchTopicOf("t", 0, 0))
			req.Topics[0].Partitions[0].PartitionMaxBytes = maxBytes
			row := b.client.fetched(12, req)
			expect.Equal(t, fmt.Sprintf("base offsets within %d bytes", maxBytes), batches(t, row.RecordBatches), want)
		}
	})
}

func TestFetch_FETCH_17_lists_no_aborted_transactions_if_compaction_has_removed_their_records(t *testing.T) {
	type list = []kmsg.FetchResponseTopicPartitionAbortedTransaction
	for layout, want := range map[string]list{
		"ra mram/am": {},
		"ra/mr":      {{ProducerID: 1 << 40, FirstOffset: 1}}, // the response isn't compacted
	} {
		bubble(t, func(t *testing.T, b *dataBroker) {
			b.compacted(t, layout)
			req := fetchOf(0, fetchTopicOf("t", 0, 2))
			req.IsolationLevel = 1
			expect.Equal(t, "aborted transactions of "+layout, b.client.fetched(12, req).AbortedTransactions, want)
		})
	}
}

func TestAbortedToList_keeps_all_transactions_if_one_may_have_a_record(t *testing.T) {
	recordAt := func(offset uint64) []byte {
		b := batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().Append(1, nil, nil).Build()
		binary.BigEndian.PutUint64(b, offset)
		return b
	}
	for _, c := range []struct {
		name    string
		batches []byte
		want    int
	}{
		{"a committed record between two aborts", recordAt(4), 0},
		{"an aborted record behind a committed one", append(recordAt(4), recordAt(6)...), 3},
		{"unreadable bytes", append(recordAt(4), 1), 3},
	} {
		read := replica.ReadResult{
			Records: storage.Records{Chunks: []vfs.Chunk{{Bytes: c.batches}}, Bytes: int64(len(c.batches)),
				MayHaveEmptyBatches: true},
			Aborted: []storage.AbortedTxn{{ProducerID: 7, FirstOffset: 0, LastOffset: 3},
				{ProducerID: 7, FirstOffset: 6, LastOffset: 7}, {ProducerID: 8, FirstOffset: 1, LastOffset: 8}},
		}
		expect.Equal(t, "transactions listed with "+c.name, len(abortedToList(&read)), c.want)
	}
}

func TestFetch_skips_any_number_of_emptied_segments_before_version_4(t *testing.T) {
	const emptied = maxSkippedReads + 50
	withColdBroker(t, func(t *testing.T, b *coldBroker) {
		b.delete("t")
		l := b.compacted(t, "r "+strings.Repeat("e ", emptied)+"r e e/r")
		testkit.Check(t, l.TruncateTo(emptied+4))
		c := b.dialQuick()
		for v := range int16(fetchBatchesSince) {
			for from, want := range map[int64]int64{0: 0, 1: emptied + 1, emptied + 2: -1} {
				row, got := c.fetched(v, fetchOf(0, fetchTopicOf("t", 0, from))), int64(-1)
				if len(row.RecordBatches) > 0 {
					got = int64(binary.BigEndian.Uint64(row.RecordBatches))
				}
				expect.ErrorCode(t, "Fetch", row.ErrorCode, nil)
				expect.Equal(t, fmt.Sprintf("first message of v%d from offset %d", v, from), got, want)
			}
		}
	})
}

func TestTieredStorage_readers_ignore_an_emptied_batch(t *testing.T) {
	withColdBroker(t, func(t *testing.T, b *coldBroker) {
		b.delete("t")
		b.create("t", 1, "remote.storage.enable", "true", "local.retention.bytes", "1")
		synctest.Wait() // a round of uploads that is due now must not copy the segments before they are compacted
		future := now() + 1000
		b.append("t", 0, storage.OriginClient, batch.NewBuilder().Append(future, nil, nil).Build())
		b.compactInto(t, " a mram/am")
		b.append("t", 0, storage.OriginClient, batch.NewBuilder().Append(future-1, nil, nil).Build())
		time.Sleep(time.Minute)
		p := testkit.Must(b.node.Partition("t", 0))
		expect.RequireEqual(t, "local log start offset", p.LocalLogStartOffset(), 6)

		req := fetchOf(500, fetchTopicOf("t", 0, 2))
		req.IsolationLevel = 1
		row := b.client.fetched(12, req)
		expect.Equal(t, "base offsets", batches(t, row.RecordBatches), []int64{2, 3, 5})
		expect.Equal(t, "aborted transactions", len(row.AbortedTransactions), 0)

		latest := testkit.Must(replica.AwaitRemote(t.Context(), p, p.MaxTimestamp))
		expect.Equal(t, "offset of the largest timestamp", latest.Offset, 8)
	})
}
