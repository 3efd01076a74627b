package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// LeaveGroup (key 13), versions 0 to 5.
//
//	v3  multiple members; instance IDs (KIP-345)   v4  flexible   v5  reason (KIP-800)
func (h *Handlers) leaveGroup(r *wire.Request) {
	req := r.Body.(*kmsg.LeaveGroupRequest)
	if !h.mayGroup(r, kmsg.ACLOperationRead, req.Group) {
		resp := req.ResponseKind().(*kmsg.LeaveGroupResponse)
		resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
		r.Reply(resp)
		return
	}
	h.Groups.LeaveGroup(groupCaller(r), req,
		func(resp *kmsg.LeaveGroupResponse) { r.Reply(resp) })
}
