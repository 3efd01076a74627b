package handlers

import (
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// listOffsetsV0 serves ListOffsets v0, which returns a list of offsets in descending order: the end of the log and the
// base offsets of the segments that were last written before the timestamp. Here the log counts as one segment.
func (h *Handlers) listOffsetsV0(r *wire.Request, req *kmsg.ListOffsetsRequest) {
	resp := kmsg.NewPtrListOffsetsResponse()
	rights := topicPermissions{h: h, r: r, op: kmsg.ACLOperationDescribe}
	for _, t := range req.Topics {
		topic := kmsg.NewListOffsetsResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			row := kmsg.NewListOffsetsResponseTopicPartition()
			row.Partition = p.Partition
			var err error = kerr.TopicAuthorizationFailed
			if rights.may(t.Topic) {
				row.OldStyleOffsets, err = h.offsetsBefore(t.Topic, p.Partition, p.Timestamp, req.ReplicaID)
			}
			row.OldStyleOffsets = row.OldStyleOffsets[:min(len(row.OldStyleOffsets), int(max(p.MaxNumOffsets, 0)))]
			row.ErrorCode = h.code(err)
			if row.ErrorCode != 0 {
				r.SetResult(row.ErrorCode)
			}
			topic.Partitions = append(topic.Partitions, row)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.Reply(resp)
}

func (h *Handlers) offsetsBefore(topic string, partition int32, timestamp int64, replicaID int32) ([]int64, error) {
	if timestamp < timestampEarliest {
		return nil, kerr.UnsupportedVersion
	}
	part, err := h.Partitions.Partition(topic, partition)
	if err == nil && replicaID != debugReplica {
		err = part.Serving()
	}
	if err != nil {
		return nil, err
	}
	start, end, _ := part.Offsets()
	if replicaID != consumerReplica {
		end = part.LogEndOffset()
	}
	switch {
	case timestamp == timestampEarliest:
		return []int64{start}, nil
	case timestamp == timestampLatest && replicaID == consumerReplica && part.OffsetsKnown() != nil:
		return nil, kerr.LeaderNotAvailable
	case timestamp != timestampLatest && timestamp < h.WallMillis():
		later, err := part.OffsetForTimestamp(timestamp+1, replica.ReadUncommitted)
		if err != nil || later.Offset >= 0 || start == end {
			return nil, err
		}
		return []int64{start}, nil
	case start == end:
		return []int64{start}, nil
	}
	return []int64{end, start}, nil
}
