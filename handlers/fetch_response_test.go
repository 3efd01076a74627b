package handlers

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// flat returns a body as the client gets it, with all of its parts in memory.
func flat(t testing.TB, b wire.Body) (out []byte) {
	t.Helper()
	for _, chunk := range b.Chunks {
		if chunk.File == nil {
			out = append(out, chunk.Bytes...)
			continue
		}
		p := make([]byte, chunk.N)
		if _, err := chunk.File.ReadAt(p, chunk.Off); err != nil {
			t.Fatal(err)
		}
		out = append(out, p...)
	}
	return out
}

// In every version, and with every tagged field that this broker sends, the response has the bytes that kmsg writes.
func TestFetch_responses_are_encoded_as_kmsg_does(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 3)
		other := b.create("u", 1)
		records := [][]byte{values([]byte("one")), values([]byte("two"), []byte("three"))}
		released := 0
		read := func(chunks ...[]byte) storage.Records {
			r := storage.Records{Release: func() { released++ }}
			for _, c := range chunks {
				r.Chunks = append(r.Chunks, vfs.Chunk{Bytes: c})
				r.Bytes += int64(len(c))
			}
			return r
		}
		ask := func(topic string, id metadata.TopicID, partition int32) *fetchPartition {
			return &fetchPartition{topic: topic, id: id, partition: partition}
		}
		for name, rows := range map[string][]fetchRow{
			"no rows": nil,
			"records, uncommitted": {{request: ask("t", id, 0),
				read: replica.ReadResult{Records: read(records...), HighWatermark: 3, LastStableOffset: 3}},
				{request: ask("u", other, 0), read: replica.ReadResult{Records: read(records[0]), HighWatermark: 1 << 40,
					LastStableOffset: 2, LogStartOffset: 1}}},
			"an empty row between": {{request: ask("t", id, 2), read: replica.ReadResult{Records: read(records[0])}},
				{request: ask("t", id, 0), read: replica.ReadResult{Records: read()}},
				{request: ask("t", id, 1), read: replica.ReadResult{Records: read(records[1])}}},
			"aborted transactions": {{request: ask("t", id, 0),
				read: replica.ReadResult{Records: read(records...), HighWatermark: 3, LastStableOffset: 2,
					Aborted: []storage.AbortedTxn{{ProducerID: 1 << 33, FirstOffset: 7}, {ProducerID: 5, FirstOffset: 9}}}},
				{request: ask("t", id, 1), read: replica.ReadResult{Aborted: []storage.AbortedTxn{}}}},
			"a diverging epoch": {{request: ask("t", id, 0),
				read: replica.ReadResult{Diverging: &storage.EpochEnd{Epoch: 3, EndOffset: 300}, HighWatermark: 1}}},
			"errors": {{request: ask("t", id, 0), code: kerr.OffsetOutOfRange.Code, read: replica.ReadResult{HighWatermark: 7}},
				{request: ask("u", other, 0), code: kerr.NotLeaderForPartition.Code},
				{request: ask("t", id, 1), code: kerr.FencedLeaderEpoch.Code},
				{request: ask("t", id, 99), code: kerr.NotLeaderForPartition.Code}},
			"topics by turns": {{request: ask("t", id, 0)}, {request: ask("u", other, 0)}, {request: ask("t", id, 1)}},
		} {
			for v := int16(fetchMin); v <= fetchMax; v++ {
				request := &wire.Request{Version: v, Conn: &wire.Conn{}}
				f := &fetchCall{replicaID: consumerReplica, h: b.h, r: request}
				f.h.Endpoints = testEndpoints{"": true}
				want := expectedFetch(v, rows)
				released = 0
				body := f.body(77, append([]fetchRow(nil), rows...))

				what := fmt.Sprintf("Fetch v%d, %s", v, name)
				expect.Equal(t, what+": bytes of the response", flat(t, body), want.AppendTo(nil))

				held, empty := 0, 0
				for _, row := range rows {
					if row.read.Records.Release != nil {
						held++
						if row.read.Records.Bytes == 0 {
							empty++
						}
					}
				}
				expect.Equal(t, what+": releases before the response is sent, of reads without records", released, empty)
				if body.Release != nil {
					body.Release()
				}
				expect.Equal(t, what+": releases after the response is sent", released, held)
			}
		}
	})
}

// expectedFetch returns the response that kmsg should read from the rows.
func expectedFetch(v int16, rows []fetchRow) *kmsg.FetchResponse {
	want := kmsg.NewPtrFetchResponse()
	want.SetVersion(v)
	want.SessionID = 77
	named := false
	for i, row := range rows {
		if i == 0 || rows[i-1].request.topic != row.request.topic {
			rt := kmsg.NewFetchResponseTopic()
			rt.Topic, rt.TopicID = row.request.topic, row.request.id
			want.Topics = append(want.Topics, rt)
		}
		rp := kmsg.NewFetchResponseTopicPartition()
		rp.Partition, rp.ErrorCode, rp.PreferredReadReplica, rp.RecordBatches = row.request.partition, row.code, -1, []byte{}
		rp.HighWatermark, rp.LastStableOffset, rp.LogStartOffset = row.read.HighWatermark, row.read.LastStableOffset,
			row.read.LogStartOffset
		if row.code != 0 {
			rp.HighWatermark, rp.LastStableOffset, rp.LogStartOffset = -1, -1, -1
		}
		if row.read.Aborted != nil {
			rp.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
		}
		for _, a := range row.read.Aborted {
			ra := kmsg.NewFetchResponseTopicPartitionAbortedTransaction()
			ra.ProducerID, ra.FirstOffset = a.ProducerID, a.FirstOffset
			rp.AbortedTransactions = append(rp.AbortedTransactions, ra)
		}
		for _, c := range row.read.Records.Chunks {
			rp.RecordBatches = append(rp.RecordBatches, c.Bytes...)
		}
		if d := row.read.Diverging; d != nil {
			rp.DivergingEpoch.Epoch, rp.DivergingEpoch.EndOffset = d.Epoch, d.EndOffset
		}
		if v >= 16 && row.request.partition < 3 && row.code == kerr.FencedLeaderEpoch.Code {
			rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = 1, 0
			named = true
		}
		topic := &want.Topics[len(want.Topics)-1]
		topic.Partitions = append(topic.Partitions, rp)
	}
	if named {
		broker := kmsg.NewFetchResponseBroker()
		rack := "r1"
		broker.NodeID, broker.Host, broker.Port, broker.Rack = 1, "host-of-", 9001, &rack
		want.Brokers = append(want.Brokers, broker)
	}
	return want
}
