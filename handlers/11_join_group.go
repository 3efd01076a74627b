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
	if !h.mayGroup(r, kmsg.ACLOperationRead, req.Group) {
		rejectJoinGroup(r, kerr.GroupAuthorizationFailed)
		return
	}

	// While a cluster link is migrating the group from its source cluster, a new member must retry.
	isNewMember := req.MemberID == ""
	if isNewMember && h.holdsJoin(req.Group) {
		rejectJoinGroup(r, kerr.CoordinatorLoadInProgress)
		return
	}

	h.Groups.JoinGroup(groupCaller(r), req, func(resp *kmsg.JoinGroupResponse) { r.Reply(resp) })
}

func rejectJoinGroup(r *wire.Request, err *kerr.Error) {
	resp := r.Body.ResponseKind().(*kmsg.JoinGroupResponse)
	resp.ErrorCode = err.Code
	resp.Generation = -1
	if r.Version < 7 { // the protocol can't be null
		resp.Protocol = text("")
	}
	r.Reply(resp)
}
