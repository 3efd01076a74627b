package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareGroupHeartbeat (key 76), version 1 (KIP-932). Members of share groups use it to join, to receive their
// assignment, and to leave.
func (h *Handlers) shareGroupHeartbeat(r *wire.Request) {
	req := r.Body.(*kmsg.ShareGroupHeartbeatRequest)
	var rejected *kerr.Error
	switch {
	case !h.hasShareGroups():
		rejected = kerr.UnsupportedVersion
	case !h.mayGroup(r, kmsg.ACLOperationRead, req.GroupID):
		rejected = kerr.GroupAuthorizationFailed
	// An invalid member ID takes precedence over a topic authorization error.
	case !h.mayDescribeAll(r, req.SubscribedTopicNames) && validShareMember(req.MemberID):
		rejected = kerr.TopicAuthorizationFailed
	}
	if rejected != nil {
		resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
		resp.ErrorCode = rejected.Code
		r.Reply(resp)
		return
	}
	isMember := req.MemberEpoch > 0
	h.ShareGroups.ShareGroupHeartbeat(groupCaller(r), req, func(resp *kmsg.ShareGroupHeartbeatResponse) {
		resp.ErrorCode = h.rejoinIfMoved(isMember, resp.ErrorCode)
		r.Reply(resp)
	})
}
