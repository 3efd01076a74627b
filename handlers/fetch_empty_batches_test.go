package handlers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// compacted creates the topic "t", and compacts it into a layout with one batch for each letter: r has a record, e is
// empty, a has an aborted record, and m is its marker. A space ends a segment. What follows a slash isn't compacted.
func (b *dataBroker) compacted(t *testing.T, layout string) *storage.Log {
	t.Helper()
	b.create("t", 1)
	p, err := b.node.Partition("t", 0)
	testkit.Check(t, err)
	l, err := p.Log()
	testkit.Check(t, err)

	const abortingProducer = 1 << 40
	for i, kind := range layout {
		switch kind {
		case 'r':
			b.append("t", 0, storage.OriginClient, batch.NewBuilder().Append(now(), fmt.Append(nil, i), []byte("v")).Build())
		case 'e': // compaction drops a record without a key, but keeps a producer's last batch
			b.append("t", 0, storage.OriginClient,
				batch.NewBuilder().SetProducer(int64(i), 0, 0).Append(now(), nil, nil).Build())
		case 'a':
			b.append("t", 0, storage.OriginClient,
				batch.NewBuilder().SetProducer(abortingProducer, 0, 0).SetTransactional().Append(now(), nil, nil).Build())
		case 'm':
			b.append("t", 0, storage.OriginCoordinator, batch.EndTxnMarker(now(), abortingProducer, 0, batch.ControlAbort, 0))
		case ' ', '/':
			_, err := l.RollActive(now(), 1)
			testkit.Check(t, err)
		}
	}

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
		{name: "but not markers", layout: "e am e/r", maxBytes: all, want: []int64{2}, wantAborted: 1},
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
