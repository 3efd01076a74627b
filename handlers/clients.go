package handlers

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/wire"
)

// addClients adds this broker's clients to the response of a DescribeCluster request that asks for them.
func (h *Handlers) addClients(r *wire.Request, img *metadata.Image, resp *kmsg.DescribeClusterResponse) {
	if !h.mayCluster(r, kmsg.ACLOperationDescribe) {
		resp.ErrorCode, resp.ErrorMessage = clusterAuthorizationError()
		return
	}
	query, err := clients.QueryOf(r.Body.(*kmsg.DescribeClusterRequest))
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = kerr.InvalidRequest.Code, text(err.Error())
		return
	}

	list := h.Clients.List(h.Now(), func(id [16]byte) string {
		if topic := img.TopicByID(id); topic != nil {
			return topic.Name
		}
		return ""
	})
	// Restrict comes first, so that a hidden topic has no clients, like one that doesn't exist.
	list.Restrict(clients.Caller{Topics: img.TopicNames, MayDescribe: func(kind kmsg.ACLResourceType, name string) bool {
		return h.hasPermission(r, kmsg.ACLOperationDescribe, kind, name)
	}})
	if query.Topic != "" {
		list.KeepTopic(query.Topic)
	}
	list.AddTo(resp)
}

func listsClients(h *Handlers, r kmsg.Request) wire.Listing {
	if !h.reportsClients(r.(*kmsg.DescribeClusterRequest)) {
		return wire.Listing{}
	}
	return wire.Listing{Elements: 2 * h.Clients.Size()} // each is copied, and encoded
}

func (h *Handlers) reportsClients(req *kmsg.DescribeClusterRequest) bool {
	return h.Clients != nil && clients.IsAskedFor(req)
}
