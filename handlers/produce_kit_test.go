package handlers

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// producedTo sends records to partitions of one topic, which it identifies by name or ID, depending on the version.
func producedTo(c *client, version int16, topic string, id metadata.TopicID, records ...[]byte) *kmsg.ProduceResponse {
	c.t.Helper()
	return do[*kmsg.ProduceResponse](c, version, produceRequestTo(topic, id, records...))
}

// produceRequestTo returns a request with one batch for each partition, beginning with partition 0.
func produceRequestTo(topic string, id metadata.TopicID, records ...[]byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 5000
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.TopicID = topic, id
	for i, r := range records {
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = int32(i), r
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return req
}

// logEnd returns the offset that the next record of a partition gets.
func (b *dataBroker) logEnd(topic string, partition int32) int64 {
	b.t.Helper()
	p, err := b.node.Partition(topic, partition)
	testkit.Check(b.t, err)
	return p.LogEndOffset()
}

// logStart returns the log start offset of a partition.
func logStart(t testing.TB, node *cluster.Node, topic string, partition int32) int64 {
	t.Helper()
	p, err := node.Partition(topic, partition)
	testkit.Check(t, err)
	start, _, _ := p.Offsets()
	return start
}

// stored returns all bytes of a partition's log.
func (b *dataBroker) stored(topic string, partition int32) []byte {
	b.t.Helper()
	p, err := b.node.Partition(topic, partition)
	testkit.Check(b.t, err)
	start, _, _ := p.Offsets()
	r, err := p.Read(replica.ReadRequest{Offset: start, MaxBytes: 1 << 30, AtLeastOne: true, CurrentLeaderEpoch: -1,
		LastFetchedEpoch: -1, Reader: replica.ReaderDebug})
	testkit.Check(b.t, err)
	defer r.Records.Release()
	var out []byte
	for _, c := range r.Records.Chunks {
		out = append(out, c.Bytes...)
	}
	return out
}

// metadataChange is an operation that commits records unchanged.
type metadataChange func(img *metadata.Image) []metadata.Record

func (f metadataChange) Decide(img *metadata.Image, _ metadata.Env) (metadata.Decision, error) {
	return metadata.Decision{Records: f(img)}, nil
}

func (b *dataBroker) change(f metadataChange) {
	b.t.Helper()
	if _, err := b.node.Do(context.Background(), f); err != nil {
		b.t.Fatal(err)
	}
}

// info changes the metadata of a partition.
func (b *dataBroker) info(topic string, partition int32, change func(*metadata.PartitionInfo)) {
	b.t.Helper()
	b.change(func(img *metadata.Image) []metadata.Record {
		p := *img.Partition(topic, partition)
		change(&p)
		p.PartitionEpoch++
		return []metadata.Record{metadata.PartitionRecord{TopicID: img.Topic(topic).ID, Partition: partition,
			PartitionInfo: p}}
	})
}

// hold gives a partition a second replica that is in sync but never fetches. Nothing more is committed until shrinkISR.
func (b *dataBroker) hold(topic string, partition int32) {
	b.t.Helper()
	b.info(topic, partition, func(p *metadata.PartitionInfo) { p.Replicas, p.ISR = []int32{1, 2}, []int32{1, 2} })
}

func (b *dataBroker) shrinkISR(topic string, partition int32) {
	b.t.Helper()
	b.info(topic, partition, func(p *metadata.PartitionInfo) { p.ISR = []int32{1} })
}

// leadElsewhere makes broker 2 the leader of a partition. This broker keeps its replica.
func (b *dataBroker) leadElsewhere(topic string, partition int32) {
	b.t.Helper()
	b.info(topic, partition, func(p *metadata.PartitionInfo) {
		p.Leader, p.Replicas, p.ISR = 2, []int32{1, 2}, []int32{1, 2}
		p.LeaderEpoch++
	})
}

// join registers broker 2.
func (b *dataBroker) join() {
	b.t.Helper()
	rack := "r2"
	b.change(func(*metadata.Image) []metadata.Record {
		return []metadata.Record{metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 2, Epoch: 1, Rack: &rack,
			Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "x", Port: 1}}}}}
	})
}
