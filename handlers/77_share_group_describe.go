package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareGroupDescribe (key 77), version 1 (KIP-932).
func (h *Handlers) shareGroupDescribe(r *wire.Request) {
	req := r.Body.(*kmsg.ShareGroupDescribeRequest)
	if !h.hasShareGroups() {
		resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
		for _, id := range req.GroupIDs {
			resp.Groups = append(resp.Groups, shareGroupError(id, kerr.UnsupportedVersion))
		}
		r.Reply(resp)
		return
	}
	allowed, rejected := h.describableGroups(r, req.GroupIDs)
	req.GroupIDs = allowed
	h.ShareGroups.ShareGroupDescribe(groupCaller(r), req, func(resp *kmsg.ShareGroupDescribeResponse) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			g.AuthorizedOperations = operationsOmitted
			if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = h.groupOperations(r, g.GroupID)
			}
		}
		if h.Authorizer != nil {
			h.hideShareGroups(r, resp)
		}
		for _, id := range rejected {
			resp.Groups = append(resp.Groups, shareGroupError(id, kerr.GroupAuthorizationFailed))
		}
		r.Reply(resp)
	})
}

// hideShareGroups replaces a group's description with an error if the client isn't authorized to describe one of its
// topics.
func (h *Handlers) hideShareGroups(r *wire.Request, resp *kmsg.ShareGroupDescribeResponse) {
	permissions := topicPermissions{h: h, r: r, op: kmsg.ACLOperationDescribe}
	for i := range resp.Groups {
		g := &resp.Groups[i]
		if slices.ContainsFunc(g.Members, func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
			return slices.ContainsFunc(m.Assignment.TopicPartitions,
				func(t kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition) bool {
					return !permissions.may(t.Topic)
				})
		}) {
			*g = shareGroupError(g.GroupID, kerr.TopicAuthorizationFailed)
			g.ErrorMessage = text(hiddenTopicsMessage)
		}
	}
}

func shareGroupError(id string, err *kerr.Error) kmsg.ShareGroupDescribeResponseGroup {
	g := kmsg.NewShareGroupDescribeResponseGroup()
	g.GroupID, g.ErrorCode = id, err.Code
	return g
}
