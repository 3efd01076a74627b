package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// UnregisterBroker (key 64) removes a broker's registration. As in Kafka, a running broker can be unregistered too. It
// is then omitted from Metadata responses until it registers again.
func (h *Handlers) unregisterBroker(r *wire.Request) {
	req := r.Body.(*kmsg.UnregisterBrokerRequest)
	resp := req.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	if !h.mayCluster(r, kmsg.ACLOperationAlter) {
		resp.ErrorCode, resp.ErrorMessage = clusterAuthorizationError()
		r.Reply(resp)
		return
	}
	if _, err := h.submitWithin(maxAdminWait, metadata.UnregisterBroker{BrokerID: req.BrokerID}); err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.topLevelError(err)
	} else {
		h.Log.Warn("broker unregistered by an admin request", "broker", req.BrokerID)
	}
	r.Reply(resp)
}
