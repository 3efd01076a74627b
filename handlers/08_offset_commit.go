package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetCommit (key 8), versions 2 to 10. The coordinator responds once the offsets are committed in
// __consumer_offsets.
//
//	v2  retention time   v5  retention time removed   v6  leader epoch   v7  instance ID   v8  flexible
//	v9  the generation may be a member epoch (KIP-848); an unknown group gets GROUP_ID_NOT_FOUND
//	v10 topic IDs
func (h *Handlers) offsetCommit(r *wire.Request) {
	req := r.Body.(*kmsg.OffsetCommitRequest)
	if !h.mayGroup(r, kmsg.ACLOperationRead, req.Group) {
		resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
		resp.Topics = commitErrors(req.Topics, kerr.GroupAuthorizationFailed)
		r.Reply(resp)
		return
	}

	// The coordinator gets only the topics that the client may read. The errors of the others are added to its response.
	allowed, rejected := permitted(h, req.Topics, func(t *kmsg.OffsetCommitRequestTopic) bool {
		return h.mayTopicOrID(r, kmsg.ACLOperationRead, t.Topic, t.TopicID)
	})
	req.Topics = allowed
	rejectedRows := commitErrors(rejected, kerr.TopicAuthorizationFailed)
	reply := func(resp *kmsg.OffsetCommitResponse) {
		if len(rejectedRows) > 0 {
			resp.Topics = append(rejectedRows, resp.Topics...)
		}
		r.Reply(resp)
	}

	if h.hasLinks() && !isFromLink(r) {
		h.linkedCommit(r, req, reply)
		return
	}
	h.Groups.OffsetCommit(groupCaller(r), req, reply)
}

// commitErrors returns response entries with an error for the topics of an OffsetCommit.
func commitErrors(topics []kmsg.OffsetCommitRequestTopic, err *kerr.Error) []kmsg.OffsetCommitResponseTopic {
	rows := make([]kmsg.OffsetCommitResponseTopic, len(topics))
	for i, t := range topics {
		rows[i].Topic, rows[i].TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			rows[i].Partitions = append(rows[i].Partitions,
				kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: err.Code})
		}
	}
	return rows
}
