package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SyncGroup (key 14), versions 0 to 5. The request is parked until the leader's assignment is committed.
//
//	v3  instance ID (KIP-345)   v4  flexible   v5  protocol type and name, in request and response (KIP-559)
func (h *Handlers) syncGroup(r *wire.Request) {
	req := r.Body.(*kmsg.SyncGroupRequest)

	// From v5 on, the coordinator rejects a request without a protocol type and name. That error takes precedence over an
	// authorization error, so the ACL check is skipped (rule CGRP-36 in kafka-rules.md).
	protocolMissing := r.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil)
	if !protocolMissing && !h.mayGroup(r, kmsg.ACLOperationRead, req.Group) {
		resp := req.ResponseKind().(*kmsg.SyncGroupResponse)
		resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
		r.Reply(resp)
		return
	}

	h.Groups.SyncGroup(groupCaller(r), req, func(resp *kmsg.SyncGroupResponse) { r.Reply(resp) })
}
