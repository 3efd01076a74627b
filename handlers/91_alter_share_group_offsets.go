package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterShareGroupOffsets (key 91), version 0 (KIP-932), resets the offsets of an empty share group.
func (h *Handlers) alterShareGroupOffsets(r *wire.Request) {
	req := r.Body.(*kmsg.AlterShareGroupOffsetsRequest)
	if rejected := h.checkShareOffsetsRequest(r, kmsg.ACLOperationRead, req.GroupID); rejected != nil {
		resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
		resp.ErrorCode, resp.ErrorMessage = rejected.Code, text(kafkaMessage(rejected.Code))
		r.Reply(resp)
		return
	}
	allowed, rejected := permitted(h, req.Topics, func(t *kmsg.AlterShareGroupOffsetsRequestTopic) bool {
		return h.mayTopic(r, kmsg.ACLOperationRead, t.Topic)
	})
	req.Topics = allowed
	h.ShareGroups.AlterShareGroupOffsets(req, func(resp *kmsg.AlterShareGroupOffsetsResponse) {
		if resp.ErrorCode == 0 {
			resp.Topics = append(h.shareAlterationErrors(rejected), resp.Topics...)
		}
		r.Reply(resp)
	})
}

// shareAlterationErrors returns error entries for topics that the client isn't authorized to read. As in Kafka, the
// entries include the topic IDs.
func (h *Handlers) shareAlterationErrors(topics []kmsg.AlterShareGroupOffsetsRequestTopic,
) []kmsg.AlterShareGroupOffsetsResponseTopic {
	rows := make([]kmsg.AlterShareGroupOffsetsResponseTopic, len(topics))
	for i, t := range topics {
		rows[i].Topic = t.Topic
		if info := h.Metadata.Image().Topic(t.Topic); info != nil {
			rows[i].TopicID = info.ID
		}
		for _, p := range t.Partitions {
			rows[i].Partitions = append(rows[i].Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: kerr.TopicAuthorizationFailed.Code,
				ErrorMessage: text(kafkaMessage(kerr.TopicAuthorizationFailed.Code))})
		}
	}
	return rows
}
