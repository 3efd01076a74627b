package testkit

import (
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ProduceRequest returns a request with batches for one partition. As with the other requests in this file, its version
// matters only on a raw connection, because a client sets its own.
func ProduceRequest(topic string, partition int32, acks int16, batches []byte) *kmsg.ProduceRequest {
	r := kmsg.NewPtrProduceRequest()
	r.Version, r.Acks, r.TimeoutMillis = 9, acks, 30_000
	r.Topics = []kmsg.ProduceRequestTopic{{Topic: topic,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batches}}}}
	return r
}

// FetchRequest returns a sessionless request that reads partition 0 from an offset, without waiting for data.
func FetchRequest(topic string, offset int64) *kmsg.FetchRequest {
	r, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	r.Version, p.FetchOffset, p.PartitionMaxBytes = 12, offset, r.MaxBytes
	r.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return r
}

// ListOffsetsRequest returns a consumer's request for the offset of a timestamp in one partition. -1 means latest, and
// -2 earliest.
func ListOffsetsRequest(topic string, partition int32, timestamp int64) *kmsg.ListOffsetsRequest {
	r, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	r.Version, r.ReplicaID, p.Partition, p.Timestamp = 7, -1, partition, timestamp
	r.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	return r
}

// CommitRequest returns a request that commits the offset of one partition without group membership.
func CommitRequest(group, topic string, partition int32, offset int64) *kmsg.OffsetCommitRequest {
	r, p := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewOffsetCommitRequestTopicPartition()
	r.Version, r.Group, r.Generation, p.Partition, p.Offset = 8, group, -1, partition, offset
	r.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	return r
}

// Exchange sends a request on a raw connection, and reads the response.
func Exchange(conn io.ReadWriter, r kmsg.Request) (kmsg.Response, error) {
	if _, err := conn.Write(Frame("test", r, 1)); err != nil {
		return nil, err
	}
	resp := r.ResponseKind()
	_, err := ReadResponse(conn, resp)
	return resp, err
}
