package handlers

import (
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeGroups (key 15), versions 0 to 6.
//
//	v3  authorized operations (KIP-430)   v4  instance ID   v5  flexible
//	v6  an unknown group is an error with a message (KIP-1043)
func (h *Handlers) describeGroups(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeGroupsRequest)
	withActivity := groups.AsksForActivity(req)
	allowed, rejected := h.describableGroups(r, req.Groups)
	req.Groups = allowed
	h.Groups.DescribeGroups(groupCaller(r), req, func(resp *kmsg.DescribeGroupsResponse) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			g.AuthorizedOperations = operationsOmitted
			if r.Version >= 3 && req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = h.groupOperations(r, g.Group)
			}
		}
		if withActivity && len(allowed) == 1 {
			h.addGroupActivity(r, allowed[0], resp)
		}
		for _, id := range rejected {
			g := kmsg.NewDescribeGroupsResponseGroup()
			g.Group, g.ErrorCode = id, kerr.GroupAuthorizationFailed.Code
			resp.Groups = append(resp.Groups, g)
		}
		r.Reply(resp)
	})
}

// addGroupActivity adds the tagged field that kbroker's commands and its console ask for.
func (h *Handlers) addGroupActivity(r *wire.Request, group string, resp *kmsg.DescribeGroupsResponse) {
	isVisible := func(topic string) bool {
		return h.hasPermission(r, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic)
	}
	if activity, ok := h.Groups.Activity(group, isVisible); ok {
		activity.AddTo(resp)
	}
}
