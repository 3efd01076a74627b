package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetFetch (key 9), versions 1 to 10.
//
//	v2  null means all topics; top-level error   v5  leader epoch   v6  flexible
//	v7  require stable (KIP-447)   v8  more than one group (KIP-709)   v9  member ID and epoch (KIP-848)
//	v10  topic IDs
func (h *Handlers) offsetFetch(r *wire.Request) {
	req := r.Body.(*kmsg.OffsetFetchRequest)
	reply := func(resp *kmsg.OffsetFetchResponse) { r.Reply(resp) }
	switch {
	case h.Authorizer == nil:
	case r.Version >= 8:
		reply = h.visibleOffsets(r, req)
	case !h.mayGroup(r, kmsg.ACLOperationDescribe, req.Group):
		rejectOffsetFetch(r, req, kerr.GroupAuthorizationFailed.Code)
		return
	default:
		reply = h.visibleGroupOffsets(r, req)
	}
	if h.hasLinks() && !r.Internal() && !h.refreshOffsets(r, req, reply) {
		return
	}
	h.Groups.OffsetFetch(groupCaller(r), req, reply)
}

// rejectOffsetFetch sends an error response for request versions before 8.
func rejectOffsetFetch(r *wire.Request, req *kmsg.OffsetFetchRequest, code int16) {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	resp.ErrorCode = code
	if r.Version < 2 {
		resp.Topics = offsetFetchErrors(req.Topics, code)
	}
	r.Reply(resp)
}

// offsetFetchErrors returns topic entries with an error, for versions before 8.
func offsetFetchErrors(topics []kmsg.OffsetFetchRequestTopic, code int16) []kmsg.OffsetFetchResponseTopic {
	rows := make([]kmsg.OffsetFetchResponseTopic, len(topics))
	for i, t := range topics {
		rows[i].Topic = t.Topic
		for _, n := range t.Partitions {
			p := kmsg.NewOffsetFetchResponseTopicPartition()
			p.Partition, p.Offset, p.Metadata, p.ErrorCode = n, -1, new(""), code
			rows[i].Partitions = append(rows[i].Partitions, p)
		}
	}
	return rows
}

// visibleGroupOffsets authorizes a request of version 7 or earlier. It removes the topics that the client isn't
// authorized to describe, and returns the callback that sends the response. If the client requested all topics, the
// callback omits the unauthorized ones. Otherwise it adds error entries for them.
func (h *Handlers) visibleGroupOffsets(r *wire.Request, req *kmsg.OffsetFetchRequest,
) func(*kmsg.OffsetFetchResponse) {
	allowed, rejected := permitted(h, req.Topics, func(t *kmsg.OffsetFetchRequestTopic) bool {
		return h.mayTopic(r, kmsg.ACLOperationDescribe, t.Topic)
	})
	req.Topics = allowed
	return func(resp *kmsg.OffsetFetchResponse) {
		if allowed == nil {
			resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.OffsetFetchResponseTopic) bool {
				return !h.seesTopic(r, t.Topic)
			})
		} else if resp.ErrorCode == 0 {
			resp.Topics = append(resp.Topics, offsetFetchErrors(rejected, kerr.TopicAuthorizationFailed.Code)...)
		}
		r.Reply(resp)
	}
}

// visibleOffsets is like visibleGroupOffsets for version 8 and later, in which a request can list several groups. It
// also removes unauthorized groups.
func (h *Handlers) visibleOffsets(r *wire.Request, req *kmsg.OffsetFetchRequest) func(*kmsg.OffsetFetchResponse) {
	groups, rejectedGroups := permitted(h, req.Groups, func(g *kmsg.OffsetFetchRequestGroup) bool {
		return h.mayGroup(r, kmsg.ACLOperationDescribe, g.Group)
	})
	req.Groups = groups
	rejected := make([][]kmsg.OffsetFetchRequestGroupTopic, len(groups))
	for i := range groups {
		groups[i].Topics, rejected[i] = permitted(h, groups[i].Topics, func(t *kmsg.OffsetFetchRequestGroupTopic) bool {
			return h.mayTopicOrID(r, kmsg.ACLOperationDescribe, t.Topic, t.TopicID)
		})
	}
	return func(resp *kmsg.OffsetFetchResponse) {
		for i := range resp.Groups { // the coordinator keeps the order of the request
			g := &resp.Groups[i]
			if groups[i].Topics == nil {
				g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool {
					return !h.seesTopic(r, t.Topic)
				})
			} else if g.ErrorCode == 0 {
				g.Topics = append(g.Topics, groupOffsetsError(rejected[i])...)
			}
		}
		for _, requested := range rejectedGroups {
			g := kmsg.NewOffsetFetchResponseGroup()
			g.Group, g.ErrorCode = requested.Group, kerr.GroupAuthorizationFailed.Code
			resp.Groups = append(resp.Groups, g)
		}
		r.Reply(resp)
	}
}

func groupOffsetsError(topics []kmsg.OffsetFetchRequestGroupTopic) []kmsg.OffsetFetchResponseGroupTopic {
	rows := make([]kmsg.OffsetFetchResponseGroupTopic, len(topics))
	for i, t := range topics {
		rows[i].Topic, rows[i].TopicID = t.Topic, t.TopicID
		for _, n := range t.Partitions {
			p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
			p.Partition, p.Offset, p.Metadata, p.ErrorCode = n, -1, new(""), kerr.TopicAuthorizationFailed.Code
			rows[i].Partitions = append(rows[i].Partitions, p)
		}
	}
	return rows
}
