package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeShareGroupOffsets (key 90), versions 0 and 1 (KIP-932).
//
//	v1  lag (KIP-1226)
func (h *Handlers) describeShareGroupOffsets(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeShareGroupOffsetsRequest)
	if !h.hasShareGroups() {
		resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
		for i := range req.Groups {
			resp.Groups = append(resp.Groups, shareOffsetsGroupError(req.Groups[i].GroupID, kerr.UnsupportedVersion))
		}
		r.Reply(resp)
		return
	}
	reply := func(resp *kmsg.DescribeShareGroupOffsetsResponse) { r.Reply(resp) }
	if h.Authorizer != nil {
		reply = h.visibleShareOffsets(r, req)
	}
	h.ShareGroups.DescribeShareGroupOffsets(req, reply)
}

// visibleShareOffsets filters a request: it removes the groups and topics that the client isn't authorized to describe.
// It returns the callback that sends the response. If the client requested all topics, the callback omits the
// unauthorized ones. Otherwise it adds error entries for them.
func (h *Handlers) visibleShareOffsets(r *wire.Request, req *kmsg.DescribeShareGroupOffsetsRequest,
) func(*kmsg.DescribeShareGroupOffsetsResponse) {
	groups, rejectedGroups := permitted(h, req.Groups, func(g *kmsg.DescribeShareGroupOffsetsRequestGroup) bool {
		return h.mayGroup(r, kmsg.ACLOperationDescribe, g.GroupID)
	})
	req.Groups = groups
	rejected := make([][]kmsg.DescribeShareGroupOffsetsRequestGroupTopic, len(groups))
	for i := range groups {
		groups[i].Topics, rejected[i] = permitted(h, groups[i].Topics,
			func(t *kmsg.DescribeShareGroupOffsetsRequestGroupTopic) bool {
				return h.mayTopic(r, kmsg.ACLOperationDescribe, t.Topic)
			})
	}
	return func(resp *kmsg.DescribeShareGroupOffsetsResponse) {
		for i := range resp.Groups { // the coordinator keeps the order of the request
			g := &resp.Groups[i]
			if groups[i].Topics == nil {
				g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool {
					return !h.seesTopic(r, t.Topic)
				})
			} else if g.ErrorCode == 0 {
				g.Topics = append(g.Topics, shareOffsetErrors(rejected[i])...)
			}
		}
		for _, requested := range rejectedGroups {
			resp.Groups = append(resp.Groups, shareOffsetsGroupError(requested.GroupID, kerr.GroupAuthorizationFailed))
		}
		r.Reply(resp)
	}
}

func shareOffsetErrors(topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic,
) []kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
	rows := make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic, len(topics))
	for i, t := range topics {
		rows[i].Topic = t.Topic
		for _, n := range t.Partitions {
			p := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
			p.Partition, p.StartOffset, p.Lag, p.ErrorCode = n, -1, -1, kerr.TopicAuthorizationFailed.Code
			p.ErrorMessage = text(kafkaMessage(p.ErrorCode))
			rows[i].Partitions = append(rows[i].Partitions, p)
		}
	}
	return rows
}

func shareOffsetsGroupError(id string, err *kerr.Error) kmsg.DescribeShareGroupOffsetsResponseGroup {
	g := kmsg.NewDescribeShareGroupOffsetsResponseGroup()
	g.GroupID, g.ErrorCode = id, err.Code
	return g
}
