package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Heartbeat (key 12), versions 0 to 4.
//
//	v3  instance ID (KIP-345)   v4  flexible
func (h *Handlers) heartbeat(r *wire.Request) {
	req := r.Body.(*kmsg.HeartbeatRequest)
	if !h.mayGroup(r, kmsg.ACLOperationRead, req.Group) {
		resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
		resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
		r.Reply(resp)
		return
	}

	h.Groups.Heartbeat(groupCaller(r), req, func(resp *kmsg.HeartbeatResponse) { r.Reply(resp) })
}
