package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeProducers (key 61, KIP-664) lists the active producers of partitions, and the start offsets of their open
// transactions.
func (h *Handlers) describeProducers(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeProducersRequest)
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	img := h.Metadata.Image()
	for _, t := range req.Topics {
		topic := kmsg.NewDescribeProducersResponseTopic()
		topic.Topic = t.Topic
		rejected := metadata.CheckTopicName(t.Topic)
		if rejected == nil && !h.mayTopic(r, kmsg.ACLOperationRead, t.Topic) {
			rejected = metadata.NewAPIError(kerr.TopicAuthorizationFailed, "Topic authorization failed.")
		}
		if rejected == nil && img.Topic(t.Topic) == nil {
			rejected = &metadata.APIError{Kafka: kerr.UnknownTopicOrPartition,
				Message: "This server does not host this topic-partition."}
		}
		topic.Partitions = make([]kmsg.DescribeProducersResponseTopicPartition, 0, len(t.Partitions))
		for _, n := range t.Partitions {
			row := kmsg.NewDescribeProducersResponseTopicPartition()
			row.Partition = n
			if rejected != nil {
				row.ErrorCode, row.ErrorMessage = codeAndMessage(rejected)
			} else if p, err := h.Partitions.Partition(t.Topic, n); err != nil {
				row.ErrorCode = h.code(err)
			} else {
				for _, producer := range p.Producers() {
					active := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
					active.ProducerID, active.ProducerEpoch, active.LastSequence = producer.ProducerID, int32(producer.ProducerEpoch),
						producer.LastSequence
					active.LastTimestamp, active.CoordinatorEpoch, active.CurrentTxnStartOffset = producer.LastTimestampMillis,
						producer.CoordinatorEpoch, producer.CurrentTxnStartOffset
					row.ActiveProducers = append(row.ActiveProducers, active)
				}
			}
			topic.Partitions = append(topic.Partitions, row)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.Reply(resp)
}
