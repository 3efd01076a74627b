package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroupHeartbeat (key 68), versions 0 and 1 (KIP-848). Members use it to join, to receive their assignment, and
// to leave.
//
//	v1  the client generates the member ID (KIP-1082); regular expressions
func (h *Handlers) consumerGroupHeartbeat(r *wire.Request) {
	req := r.Body.(*kmsg.ConsumerGroupHeartbeatRequest)
	var rejected *kerr.Error
	switch {
	case h.consumerGroupsDisabled():
		rejected = kerr.UnsupportedVersion
	case !h.mayGroup(r, kmsg.ACLOperationRead, req.Group):
		rejected = kerr.GroupAuthorizationFailed
	case !h.mayDescribeAll(r, req.SubscribedTopicNames):
		rejected = kerr.TopicAuthorizationFailed
	case req.MemberEpoch == 0 && h.holdsJoin(req.Group):
		rejected = kerr.CoordinatorLoadInProgress
	}
	if rejected != nil {
		resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
		resp.ErrorCode = rejected.Code
		r.Reply(resp)
		return
	}
	caller := groupCaller(r)
	if h.Authorizer != nil {
		caller.CanDescribe = func(topic string) bool { return h.seesTopic(r, topic) }
	}
	isMember := req.MemberEpoch > 0
	h.ConsumerGroups.ConsumerGroupHeartbeat(caller, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
		resp.ErrorCode = h.rejoinIfMoved(isMember, resp.ErrorCode)
		r.Reply(resp)
	})
}
