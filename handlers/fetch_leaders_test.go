package handlers

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fixedImage is metadata that never changes.
type fixedImage struct {
	Metadata
	img *metadata.Image
}

// Image lags behind, as it does while a leader change is being applied.
func (fixedImage) Image() *metadata.Image { return &metadata.Image{} }

func (f fixedImage) ApplyingImage() *metadata.Image { return f.img }

// responseHandlers returns handlers with an image of the topics a and b. Broker 2 leads a-0 and b-0, broker 3 leads
// b-1, and broker 4 leads b-2. Broker 3 has no rack, and broker 4 isn't registered.
func responseHandlers(t *testing.T) *Handlers {
	t.Helper()
	rack := "r2"
	records := []metadata.Record{
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 2, Rack: &rack}},
		metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 3}},
		metadata.TopicRecord{Name: "a", ID: metadata.TopicID{15: 1}}, metadata.TopicRecord{Name: "b",
			ID: metadata.TopicID{15: 2}},
		metadata.PartitionRecord{TopicID: metadata.TopicID{15: 1},
			PartitionInfo: metadata.PartitionInfo{Leader: 2, LeaderEpoch: 7}},
	}
	for p := range int32(3) {
		records = append(records, metadata.PartitionRecord{TopicID: metadata.TopicID{15: 2}, Partition: p,
			PartitionInfo: metadata.PartitionInfo{Leader: 2 + p, LeaderEpoch: 20 + p}})
	}
	img, _, err := new(metadata.Image).Apply(1, records)
	testkit.Check(t, err)
	return &Handlers{NodeID: 1, Metadata: fixedImage{img: img}, Endpoints: testEndpoints{"": true}}
}

// responseCase is an entry of a response, in the handlers' form and in kmsg's.
type responseCase struct {
	name string
	row  fetchRow
	want func(v int16) kmsg.FetchResponseTopicPartition
}

func plainRow(partition int32, code int16) kmsg.FetchResponseTopicPartition {
	p := kmsg.NewFetchResponseTopicPartition()
	p.Partition, p.ErrorCode, p.HighWatermark, p.RecordBatches = partition, code, -1, []byte{}
	return p
}

func responseCases() []responseCase {
	records := func(chunks ...string) storage.Records {
		r := storage.Records{}
		for _, c := range chunks {
			r.Chunks = append(r.Chunks, vfs.Chunk{Bytes: []byte(c)})
			r.Bytes += int64(len(c))
		}
		return r
	}
	success := func(partition int32, v int16, data string) kmsg.FetchResponseTopicPartition {
		p := plainRow(partition, 0)
		p.HighWatermark, p.LastStableOffset, p.RecordBatches = 1<<40, 9, []byte(data)
		if v >= 5 {
			p.LogStartOffset = 3
		}
		return p
	}
	offsets := replica.ReadResult{HighWatermark: 1 << 40, LastStableOffset: 9, LogStartOffset: 3}
	read := func(change func(*replica.ReadResult)) replica.ReadResult {
		r := offsets
		change(&r)
		return r
	}
	ask := func(partition int32) *fetchPartition { return &fetchPartition{partition: partition} }
	led := func(partition int32, v int16, code int16, leader, epoch int32) kmsg.FetchResponseTopicPartition {
		p := plainRow(partition, code)
		if v >= 16 {
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = leader, epoch
		}
		return p
	}
	return []responseCase{
		{"nothing new", fetchRow{request: ask(0), read: offsets},
			func(v int16) kmsg.FetchResponseTopicPartition { return success(0, v, "") }},
		{"records in one piece", fetchRow{request: ask(0),
			read: read(func(r *replica.ReadResult) { r.Records = records("hello") })},
			func(v int16) kmsg.FetchResponseTopicPartition { return success(0, v, "hello") }},
		{"records in pieces", fetchRow{request: ask(0),
			read: read(func(r *replica.ReadResult) { r.Records = records("he", "l", "lo", string(make([]byte, 300))) })},
			func(v int16) kmsg.FetchResponseTopicPartition {
				return success(0, v, "hello"+string(make([]byte, 300)))
			}},
		{"FETCH_17 no aborted transactions",
			fetchRow{request: ask(0), read: read(
				func(r *replica.ReadResult) { r.Aborted = []storage.AbortedTxn{}; r.Records = records("x") })},
			func(v int16) kmsg.FetchResponseTopicPartition {
				p := success(0, v, "x")
				p.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
				return p
			}},
		{"FETCH_17 aborted transactions", fetchRow{request: ask(0), read: read(func(r *replica.ReadResult) {
			for i := range int64(200) { // so many that the array's length takes two bytes
				r.Aborted = append(r.Aborted, storage.AbortedTxn{ProducerID: 1000 + i, FirstOffset: i, LastOffset: i + 1,
					LastStableOffset: i + 2})
			}
			r.Records = records("x")
		})}, func(v int16) kmsg.FetchResponseTopicPartition {
			p := success(0, v, "x")
			for i := range int64(200) {
				a := kmsg.NewFetchResponseTopicPartitionAbortedTransaction()
				a.ProducerID, a.FirstOffset = 1000+i, i
				p.AbortedTransactions = append(p.AbortedTransactions, a)
			}
			return p
		}},
		{"FETCH_29 a diverging epoch",
			fetchRow{request: ask(0), read: read(func(r *replica.ReadResult) {
				r.Diverging = &storage.EpochEnd{Epoch: 4,
					EndOffset: 1 << 33}
			})},
			func(v int16) kmsg.FetchResponseTopicPartition {
				p := success(0, v, "")
				if v >= 12 {
					p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset = 4, 1<<33
				}
				return p
			}},
		{"FETCH_26 another replica is nearer", fetchRow{request: ask(0), hasPreferred: true, preferred: 3, read: offsets},
			func(v int16) kmsg.FetchResponseTopicPartition {
				p := success(0, v, "")
				p.PreferredReadReplica = 3
				return p
			}},
		{"FETCH_14 an error", fetchRow{request: ask(5), code: kerr.OffsetOutOfRange.Code},
			func(int16) kmsg.FetchResponseTopicPartition { return plainRow(5, kerr.OffsetOutOfRange.Code) }},
		{"FETCH_14 an error whose offsets are known", fetchRow{request: ask(5), code: kerr.OffsetOutOfRange.Code,
			read: offsets},
			func(int16) kmsg.FetchResponseTopicPartition { return plainRow(5, kerr.OffsetOutOfRange.Code) }},
		{"FETCH_25 fenced", fetchRow{request: ask(0), code: kerr.FencedLeaderEpoch.Code},
			func(v int16) kmsg.FetchResponseTopicPartition { return led(0, v, kerr.FencedLeaderEpoch.Code, 2, 20) }},
		{"FETCH_25 led elsewhere", fetchRow{request: ask(1), code: kerr.NotLeaderForPartition.Code},
			func(v int16) kmsg.FetchResponseTopicPartition {
				return led(1, v, kerr.NotLeaderForPartition.Code, 3, 21)
			}},
		{"FETCH_25 led by an unregistered broker", fetchRow{request: ask(2), code: kerr.NotLeaderForPartition.Code},
			func(v int16) kmsg.FetchResponseTopicPartition {
				return led(2, v, kerr.NotLeaderForPartition.Code, 4, 22)
			}},
		{"FETCH_25 led elsewhere, but not known", fetchRow{request: ask(9), code: kerr.NotLeaderForPartition.Code},
			func(int16) kmsg.FetchResponseTopicPartition { return plainRow(9, kerr.NotLeaderForPartition.Code) }},
		{"an unknown epoch names no leader", fetchRow{request: ask(0), code: kerr.UnknownLeaderEpoch.Code},
			func(int16) kmsg.FetchResponseTopicPartition { return plainRow(0, kerr.UnknownLeaderEpoch.Code) }},
	}
}

// wantBody checks that a body has the bytes that kmsg writes, and that kmsg can read it.
func wantBody(t *testing.T, got []byte, want *kmsg.FetchResponse) {
	t.Helper()
	expect.Equal(t, fmt.Sprintf("bytes of the Fetch v%d response", want.Version), got, want.AppendTo(nil))

	read := kmsg.NewPtrFetchResponse()
	read.Version = want.Version
	expect.ErrorIs(t, fmt.Sprintf("decoding the Fetch v%d response", want.Version), read.ReadFrom(got), nil)
}

func nodeOf(id int32, rack *string) kmsg.FetchResponseBroker {
	n := kmsg.NewFetchResponseBroker()
	n.NodeID, n.Host, n.Port, n.Rack = id, "host-of-", 9000+id, rack
	return n
}

func TestFetch_FETCH_14_17_25_29_rows_are_encoded_as_kmsg_does(t *testing.T) {
	h := responseHandlers(t)
	rack := "r2"
	nodes := map[int32]*string{2: &rack, 3: nil}
	for v := int16(fetchMin); v <= fetchMax; v++ {
		// Encode each entry on its own, then all of them in one response.
		var all []responseCase
		for _, c := range responseCases() {
			all = append(all, c)
			t.Run(fmt.Sprintf("%s v%d", c.name, v), func(t *testing.T) { compareBody(t, h, v, nodes, c) })
		}
		t.Run(fmt.Sprintf("together v%d", v), func(t *testing.T) { compareBody(t, h, v, nodes, all...) })
	}
}

// compareBody encodes the cases as partitions of topic b in one response, and compares that with kmsg.
func compareBody(t *testing.T, h *Handlers, v int16, nodes map[int32]*string, cases ...responseCase) {
	t.Helper()
	want := kmsg.NewPtrFetchResponse()
	want.Version = v
	if v >= 7 {
		want.SessionID = 77
	}
	rt := kmsg.NewFetchResponseTopic()
	var rows []fetchRow
	named := map[int32]bool{}
	for _, c := range cases {
		row, ask := c.row, *c.row.request
		row.request = &ask
		if v >= 13 {
			ask.id, rt.TopicID = metadata.TopicID{15: 2}, metadata.TopicID{15: 2}
		} else {
			ask.topic, rt.Topic = "b", "b"
		}
		rows = append(rows, row)
		p := c.want(v)
		if v < 11 {
			p.PreferredReadReplica = -1
		}
		rt.Partitions = append(rt.Partitions, p)
		if id := p.CurrentLeader.LeaderID; id > 0 && !named[id] && id != 4 {
			named[id] = true
			want.Brokers = append(want.Brokers, nodeOf(id, nodes[id]))
		}
	}
	want.Topics = append(want.Topics, rt)
	f := &fetchCall{replicaID: consumerReplica, h: h, r: &wire.Request{Conn: &wire.Conn{}, Version: v}}
	wantBody(t, flat(t, f.body(77, rows)), want)
}
