package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// JoinGroup (key 11), versions 0 to 9. The request is parked until the group's join phase completes.
//
//	v1  rebalance timeout (KIP-62)
//	v4  a new member first gets a member ID, then rejoins with it (KIP-394)
//	v5  static members (KIP-345)   v6  flexible   v7  protocol type, null protocol (KIP-559)
//	v8  reason (KIP-800)   v9  skip assignment (KIP-814)
func (h *Handlers) joinGroup(r *wire.Request) {
	req := r.Body.(*kmsg.JoinGroupRequest)
	var rejected *kerr.Error
	switch {
	case !h.mayGroup(r, kmsg.ACLOperationRead, req.Group):
		rejected = kerr.GroupAuthorizationFailed
	case req.MemberID == "" && h.holdsJoin(req.Group):
		rejected = kerr.CoordinatorLoadInProgress
	}
	if rejected != nil {
		resp := req.ResponseKind().(*kmsg.JoinGroupResponse)
		resp.ErrorCode = rejected.Code
		resp.Generation = -1
		if r.Version < 7 {
			resp.Protocol = text("")
		}
		r.Reply(resp)
		return
	}
	h.Groups.JoinGroup(groupCaller(r), req,
		func(resp *kmsg.JoinGroupResponse) { r.Reply(resp) })
}
