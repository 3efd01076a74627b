package handlers

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AddRaftVoter (key 80, KIP-853) adds a running node to the voters of the metadata quorum, and responds once the change
// has taken effect. Unlike in Kafka, adding an existing voter succeeds, because the controller may have promoted the
// node automatically. A standalone broker returns UNSUPPORTED_VERSION, as Kafka does with a static quorum.
//
//	v1  ack_when_committed; it is ignored, and the response is always sent after the commit
func (h *Handlers) addRaftVoter(r *wire.Request) {
	req := r.Body.(*kmsg.AddRaftVoterRequest)
	resp := req.ResponseKind().(*kmsg.AddRaftVoterResponse)
	switch {
	case !h.mayCluster(r, kmsg.ACLOperationAlter):
		resp.ErrorCode, resp.ErrorMessage = clusterAuthorizationError()
	case h.isOtherCluster(req.ClusterID):
		resp.ErrorCode, resp.ErrorMessage = h.inconsistentCluster(*req.ClusterID)
	case req.VoterID < 0 || req.VoterDirectoryID == [16]byte{}:
		resp.ErrorCode, resp.ErrorMessage = kerr.InvalidRequest.Code, text("Add voter request didn't include a valid voter")
	case !h.hasVoterEndpoint(req.Listeners):
		resp.ErrorCode = kerr.InvalidRequest.Code
		resp.ErrorMessage = text(
			fmt.Sprintf("Add voter request didn't include the endpoint (%s) for the default listener ListenerName(%s)",
				voterEndpoints(req.Listeners), controllerListener))
	case h.inCluster():
		err := h.changeVoter(req.VoterID, req.VoterDirectoryID, metadata.VoterAdded,
			time.Duration(req.TimeoutMillis)*time.Millisecond)
		if err != nil {
			resp.ErrorCode, resp.ErrorMessage = h.topLevelError(err)
		}
	default:
		resp.ErrorCode, resp.ErrorMessage = kerr.UnsupportedVersion.Code,
			text("Cluster doesn't support adding voter because the kraft.version feature is 0")
	}
	r.Reply(resp)
}

// isOtherCluster reports whether id is set and differs from this cluster's ID.
func (h *Handlers) isOtherCluster(id *string) bool {
	return id != nil && *id != h.Metadata.Image().ClusterID
}

func (h *Handlers) inconsistentCluster(id string) (code int16, message *string) {
	return kerr.InconsistentClusterID.Code,
		text(fmt.Sprintf("The given id %q doesn't match the cluster id %q", id, h.Metadata.Image().ClusterID))
}

// hasVoterEndpoint reports whether a request lists the endpoint that a new voter needs. In a cluster, any listener is
// accepted. A standalone broker requires the controller listener.
func (h *Handlers) hasVoterEndpoint(listeners []kmsg.AddRaftVoterRequestListener) bool {
	if h.inCluster() {
		return len(listeners) > 0
	}
	return slices.ContainsFunc(listeners, func(l kmsg.AddRaftVoterRequestListener) bool {
		return l.Name == controllerListener
	})
}

// voterEndpoints formats the endpoints as in Kafka's message.
func voterEndpoints(listeners []kmsg.AddRaftVoterRequestListener) string {
	rows := make([]string, 0, len(listeners))
	for _, l := range listeners {
		rows = append(rows, fmt.Sprintf("ListenerName(%s)=%s/<unresolved>:%d", l.Name, l.Host, l.Port))
	}
	return "Endpoints(endpoints={" + strings.Join(rows, ", ") + "})"
}
