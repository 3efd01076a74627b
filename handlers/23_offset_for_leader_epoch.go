package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetForLeaderEpoch, v2 to v4, returns the end offset of a leader epoch (KIP-101, KIP-279, KIP-320). librdkafka
// supports only v2. v3 added the replica ID, and v4 is flexible.
func (h *Handlers) offsetForLeaderEpoch(r *wire.Request) {
	req := r.Body.(*kmsg.OffsetForLeaderEpochRequest)
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	all := h.hasClusterPermission(r, kmsg.ACLOperationClusterAction)
	for _, t := range req.Topics {
		allowed := all || h.mayTopic(r, kmsg.ACLOperationDescribe, t.Topic)
		rt := kmsg.NewOffsetForLeaderEpochResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			rp.Partition, rp.LeaderEpoch, rp.EndOffset = p.Partition, -1, -1
			var part Partition
			err := error(kerr.TopicAuthorizationFailed)
			if allowed {
				part, err = h.Partitions.Partition(t.Topic, p.Partition)
			}
			if err == nil {
				err = checkEpoch(part, p.CurrentLeaderEpoch)
			}
			if err == nil {
				err = part.Serving()
			}
			if err == nil {
				if end := part.EndOffsetForEpoch(p.LeaderEpoch); p.LeaderEpoch != -1 {
					rp.LeaderEpoch, rp.EndOffset = end.Epoch, end.EndOffset
				}
			} else {
				rp.ErrorCode = h.code(err)
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	r.Reply(resp)
}
