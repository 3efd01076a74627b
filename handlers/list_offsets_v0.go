package handlers

import (
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// listOffsetsV0 serves ListOffsets v0, which returns a list of offsets in descending order. In Kafka, these are the log
// end offset and the base offsets of the segments that were last modified before the timestamp. kbroker treats the log
// as a single segment, so it returns at most two offsets.
func (h *Handlers) listOffsetsV0(r *wire.Request, req *kmsg.ListOffsetsRequest) {
	resp := kmsg.NewPtrListOffsetsResponse()
	permissions := topicPermissions{h: h, r: r, op: kmsg.ACLOperationDescribe}
	lookups := &offsetLookups{h: h, r: r, resp: resp}
	for i, t := range req.Topics {
		topic := kmsg.NewListOffsetsResponseTopic()
		topic.Topic = t.Topic
		resp.Topics = append(resp.Topics, topic)
		for j, p := range t.Partitions {
			entry := kmsg.NewListOffsetsResponseTopicPartition()
			entry.Partition = p.Partition
			resp.Topics[i].Partitions = append(resp.Topics[i].Partitions, entry)
			if !permissions.may(t.Topic) {
				resp.Topics[i].Partitions[j].ErrorCode = kerr.TopicAuthorizationFailed.Code
				continue
			}
			lookups.add(offsetLookup{topic: t.Topic, partition: p.Partition, row: [2]int{i, j},
				find: func(row *kmsg.ListOffsetsResponseTopicPartition) error {
					offsets, err := h.offsetsBefore(t.Topic, &p, req.ReplicaID)
					row.OldStyleOffsets = offsets[:min(len(offsets), int(max(p.MaxNumOffsets, 0)))]
					return err
				}})
		}
	}
	lookups.respond(0)
}

func (h *Handlers) offsetsBefore(topic string, p *kmsg.ListOffsetsRequestTopicPartition,
	replicaID int32) ([]int64, error) {
	if p.Timestamp < offsetspec.Earliest {
		return nil, kerr.UnsupportedVersion
	}
	part, err := h.Partitions.Partition(topic, p.Partition)
	if err == nil && replicaID != debugReplica {
		err = part.Serving()
	}
	if err == nil && replicaID == consumerReplica {
		err = part.StartKnown()
	}
	if err != nil {
		return nil, err
	}

	start, startErr := earliestOffset(part, replicaID)
	_, end, _ := part.OffsetsNoSync()
	if replicaID != consumerReplica {
		end = part.LogEndOffset()
	}

	var offsets []int64
	switch {
	case p.Timestamp == offsetspec.Earliest:
	case p.Timestamp == offsetspec.Latest && replicaID == consumerReplica && part.OffsetsKnown() != nil:
		return nil, kerr.LeaderNotAvailable
	case p.Timestamp != offsetspec.Latest && p.Timestamp < h.WallMillis():
		later, err := part.OffsetForTimestampNoSync(p.Timestamp+1, replica.ReadUncommitted)
		if err != nil || later.Offset >= 0 || start == end {
			return nil, err
		}
	case start != end:
		offsets = append(offsets, end)
	}

	// The start offset comes last, and matters only if the client has asked for that many.
	if len(offsets) >= int(p.MaxNumOffsets) {
		return offsets, nil
	}
	if startErr != nil {
		return nil, startErr
	}
	return append(offsets, start), nil
}
