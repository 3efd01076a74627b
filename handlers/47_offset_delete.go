package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetDelete (key 47), version 0 (KIP-496).
func (h *Handlers) offsetDelete(r *wire.Request) {
	req := r.Body.(*kmsg.OffsetDeleteRequest)
	if !h.mayGroup(r, kmsg.ACLOperationDelete, req.Group) {
		resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
		resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
		r.Reply(resp)
		return
	}
	allowed, rejected := permitted(h, req.Topics,
		func(t *kmsg.OffsetDeleteRequestTopic) bool { return h.mayTopic(r, kmsg.ACLOperationRead, t.Topic) })
	req.Topics = allowed
	h.Groups.OffsetDelete(groupCaller(r), req, func(resp *kmsg.OffsetDeleteResponse) {
		if resp.ErrorCode == 0 {
			resp.Topics = append(resp.Topics, offsetDeleteErrors(rejected)...)
		}
		r.Reply(resp)
	})
}

func offsetDeleteErrors(topics []kmsg.OffsetDeleteRequestTopic) []kmsg.OffsetDeleteResponseTopic {
	rows := make([]kmsg.OffsetDeleteResponseTopic, len(topics))
	for i, t := range topics {
		rows[i].Topic = t.Topic
		for _, p := range t.Partitions {
			rows[i].Partitions = append(rows[i].Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition,
				ErrorCode: kerr.TopicAuthorizationFailed.Code})
		}
	}
	return rows
}
