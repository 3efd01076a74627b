package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// RemoveRaftVoter (key 81, KIP-853) demotes a voter of the metadata quorum to an observer, and responds once the change
// has taken effect. The node stays an observer until it is added again or unregistered.
func (h *Handlers) removeRaftVoter(r *wire.Request) {
	req := r.Body.(*kmsg.RemoveRaftVoterRequest)
	resp := req.ResponseKind().(*kmsg.RemoveRaftVoterResponse)
	switch {
	case !h.mayCluster(r, kmsg.ACLOperationAlter):
		resp.ErrorCode, resp.ErrorMessage = clusterAuthorizationError()
	case h.isOtherCluster(req.ClusterID):
		resp.ErrorCode, resp.ErrorMessage = h.inconsistentCluster(*req.ClusterID)
	case req.VoterID < 0 || req.VoterDirectoryID == [16]byte{}:
		resp.ErrorCode, resp.ErrorMessage = kerr.InvalidRequest.Code,
			text("Remove voter request didn't include a valid voter")
	case h.inCluster():
		if err := h.changeVoter(req.VoterID, req.VoterDirectoryID, metadata.VoterRemoved, removeVoterTimeout); err != nil {
			resp.ErrorCode, resp.ErrorMessage = h.topLevelError(err)
		}
	default:
		resp.ErrorCode, resp.ErrorMessage = kerr.UnsupportedVersion.Code,
			text("Cluster doesn't support removing voter because the kraft.version feature is 0")
	}
	r.Reply(resp)
}
