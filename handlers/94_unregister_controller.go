package handlers

import (
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// UnregisterController (key 94, KIP-1312) removes the registration of a dedicated controller. The node is then removed
// from the metadata quorum, unless it is still running and registers again. The ID of a broker gets
// CONTROLLER_ID_NOT_REGISTERED, even if the broker is a voter.
func (h *Handlers) unregisterController(r *wire.Request) {
	req := r.Body.(*kmsg.UnregisterControllerRequest)
	resp := req.ResponseKind().(*kmsg.UnregisterControllerResponse)
	switch {
	case !h.mayCluster(r, kmsg.ACLOperationAlter):
		resp.ErrorCode, resp.ErrorMessage = clusterAuthorizationError()
	case req.ControllerID == h.Quorum().LeaderID:
		resp.ErrorCode, resp.ErrorMessage = kerr.InvalidRequest.Code,
			text("Controller cannot unregister itself while it is active.")
	case h.Metadata.Image().Controller(req.ControllerID) != nil:
		if _, err := h.submitWithin(maxAdminWait, metadata.UnregisterBroker{BrokerID: req.ControllerID}); err != nil {
			resp.ErrorCode, resp.ErrorMessage = h.topLevelError(err)
		}
	default:
		resp.ErrorCode, resp.ErrorMessage = kerr.ControllerIDNotRegistered.Code,
			text(fmt.Sprintf("Controller ID %d is not currently registered.", req.ControllerID))
	}
	r.Reply(resp)
}
