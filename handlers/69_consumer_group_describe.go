package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroupDescribe (key 69), versions 0 and 1 (KIP-848). Admin clients try it before DescribeGroups.
//
//	v1  the member's type
func (h *Handlers) consumerGroupDescribe(r *wire.Request) {
	req := r.Body.(*kmsg.ConsumerGroupDescribeRequest)
	if h.consumerGroupsDisabled() {
		resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
		for _, id := range req.Groups {
			resp.Groups = append(resp.Groups, consumerGroupError(id, kerr.UnsupportedVersion))
		}
		r.Reply(resp)
		return
	}
	allowed, rejected := h.describableGroups(r, req.Groups)
	req.Groups = allowed
	h.ConsumerGroups.ConsumerGroupDescribe(groupCaller(r), req, func(resp *kmsg.ConsumerGroupDescribeResponse) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			g.AuthorizedOperations = operationsOmitted
			if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = h.groupOperations(r, g.Group)
			}
		}
		if h.Authorizer != nil {
			h.hideConsumerGroups(r, resp)
		}
		for _, id := range rejected {
			resp.Groups = append(resp.Groups, consumerGroupError(id, kerr.GroupAuthorizationFailed))
		}
		r.Reply(resp)
	})
}

// hiddenTopicsMessage is Kafka's message for a consumer or share group whose topics the client isn't authorized to
// describe.
const hiddenTopicsMessage = "The group has described topic(s) that the client is not authorized to describe."

// hideConsumerGroups replaces a group's description with an error if the client isn't authorized to describe one of its
// topics.
func (h *Handlers) hideConsumerGroups(r *wire.Request, resp *kmsg.ConsumerGroupDescribeResponse) {
	permissions := topicPermissions{h: h, r: r, op: kmsg.ACLOperationDescribe}
	hidden := func(a kmsg.Assignment) bool {
		return slices.ContainsFunc(a.TopicPartitions,
			func(t kmsg.AssignmentTopicPartition) bool { return !permissions.may(t.Topic) })
	}
	for i := range resp.Groups {
		g := &resp.Groups[i]
		if slices.ContainsFunc(g.Members, func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
			return hidden(m.Assignment) || hidden(m.TargetAssignment)
		}) {
			*g = consumerGroupError(g.Group, kerr.TopicAuthorizationFailed)
			g.ErrorMessage = text(hiddenTopicsMessage)
		}
	}
}

func consumerGroupError(id string, err *kerr.Error) kmsg.ConsumerGroupDescribeResponseGroup {
	g := kmsg.NewConsumerGroupDescribeResponseGroup()
	g.Group, g.ErrorCode = id, err.Code
	return g
}
