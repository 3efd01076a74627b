package handlers

import (
	"github.com/kbroker/kbroker/internal/share/sharecoord"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareStates is the share coordinator, which stores each share group's delivery state for each partition that the
// group reads. Each method calls done exactly once, from any goroutine, possibly before the method returns.
type ShareStates interface {
	Initialize(r *kmsg.InitializeShareGroupStateRequest, done func(*kmsg.InitializeShareGroupStateResponse))
	Read(r *kmsg.ReadShareGroupStateRequest, done func(*kmsg.ReadShareGroupStateResponse))
	Write(r *kmsg.WriteShareGroupStateRequest, done func(*kmsg.WriteShareGroupStateResponse))
	Delete(r *kmsg.DeleteShareGroupStateRequest, done func(*kmsg.DeleteShareGroupStateResponse))
	Summary(r *kmsg.ReadShareGroupStateSummaryRequest, done func(*kmsg.ReadShareGroupStateSummaryResponse))
}

// shareCoordinator returns the local share coordinator if the client has the ClusterAction permission, which only
// brokers should have. Otherwise it returns a stub that rejects every operation.
func (h *Handlers) shareCoordinator(r *wire.Request) ShareStates {
	if h.mayCluster(r, kmsg.ACLOperationClusterAction) {
		return h.ShareCoordinator
	}
	rejected := sharecoord.Result{Code: kerr.ClusterAuthorizationFailed.Code,
		Message: kerr.ClusterAuthorizationFailed.Description}
	return sharecoord.Requests{Do: func(ops []*sharecoord.Operation) {
		for _, op := range ops {
			op.Done(rejected)
		}
	}}
}

// shareStateAPIs lists the APIs of the share coordinator. Brokers send them to each other.
func shareStateAPIs() []API {
	const rowBytes = 2 << 10
	return []API{
		api(kmsg.InitializeShareGroupState, 0, 0, (*Handlers).initializeShareGroupState).withElementBytes(rowBytes),
		api(kmsg.ReadShareGroupState, 0, 0, (*Handlers).readShareGroupState).withElementBytes(rowBytes),
		api(kmsg.WriteShareGroupState, 0, 1, (*Handlers).writeShareGroupState).withElementBytes(rowBytes),
		api(kmsg.DeleteShareGroupState, 0, 0, (*Handlers).deleteShareGroupState).withElementBytes(rowBytes),
		api(kmsg.ReadShareGroupStateSummary, 0, 1, (*Handlers).readShareGroupStateSummary).withElementBytes(rowBytes),
	}
}
