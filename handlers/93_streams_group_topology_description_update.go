package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StreamsGroupTopologyDescriptionUpdate (key 93), version 0 (KIP-1331). It is unsupported, as on a Kafka broker without
// a plugin that stores descriptions. This broker never asks a client to send a topology description.
func (h *Handlers) streamsGroupTopologyDescriptionUpdate(r *wire.Request) {
	req := r.Body.(*kmsg.StreamsGroupTopologyDescriptionUpdateRequest)
	resp := req.ResponseKind().(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse)
	if h.streamsGroupsDisabled() || h.mayGroup(r, kmsg.ACLOperationRead, req.Group) {
		resp.ErrorCode = kerr.UnsupportedVersion.Code
		resp.ErrorMessage = text("This broker does not store topology descriptions.")
	} else {
		resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
	}
	r.Reply(resp)
}
