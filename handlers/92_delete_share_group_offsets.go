package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteShareGroupOffsets (key 92), version 0 (KIP-932), deletes an empty share group's offsets for the given topics.
func (h *Handlers) deleteShareGroupOffsets(r *wire.Request) {
	req := r.Body.(*kmsg.DeleteShareGroupOffsetsRequest)
	if rejected := h.checkShareOffsetsRequest(r, kmsg.ACLOperationDelete, req.GroupID); rejected != nil {
		resp := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
		resp.ErrorCode, resp.ErrorMessage = rejected.Code, text(kafkaMessage(rejected.Code))
		r.Reply(resp)
		return
	}
	allowed, rejected := permitted(h, req.Topics, func(t *kmsg.DeleteShareGroupOffsetsRequestTopic) bool {
		return h.mayTopic(r, kmsg.ACLOperationRead, t.Topic)
	})
	req.Topics = allowed
	h.ShareGroups.DeleteShareGroupOffsets(req, func(resp *kmsg.DeleteShareGroupOffsetsResponse) {
		for _, t := range rejected {
			if resp.ErrorCode != 0 {
				break // the whole request has failed
			}
			row := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
			row.Topic, row.ErrorCode = t.Topic, kerr.TopicAuthorizationFailed.Code
			row.ErrorMessage = text(kafkaMessage(row.ErrorCode))
			resp.Topics = append(resp.Topics, row)
		}
		r.Reply(resp)
	})
}
