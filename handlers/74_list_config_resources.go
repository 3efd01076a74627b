package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListConfigResources (key 74).
//
//	v0  client metrics subscriptions   v1  the requested types, or all (KIP-1142)
func (h *Handlers) listConfigResources(r *wire.Request) {
	req := r.Body.(*kmsg.ListConfigResourcesRequest)
	resp := req.ResponseKind().(*kmsg.ListConfigResourcesResponse)
	if !h.mayCluster(r, kmsg.ACLOperationDescribeConfigs) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		r.Reply(resp)
		return
	}
	types := []int8{metadata.ResourceClientMetrics}
	if r.Version >= 1 {
		types = slices.Clone(req.ResourceTypes)
		if len(types) == 0 {
			types = []int8{metadata.ResourceTopic, metadata.ResourceBroker, metadata.ResourceBrokerLogger,
				metadata.ResourceClientMetrics, metadata.ResourceGroup}
		}
		slices.Sort(types)
		types = slices.Compact(types)
	}
	img := h.Metadata.Image()
	for _, kind := range types {
		var names []string
		switch kind {
		case metadata.ResourceTopic:
			names = img.TopicNames()
		case metadata.ResourceBroker, metadata.ResourceBrokerLogger:
			for _, b := range img.Brokers() {
				names = append(names, nodeName(b.ID))
			}
		case metadata.ResourceClientMetrics, metadata.ResourceGroup:
			names = img.ConfigResources(kind)
		default:
			resp.ErrorCode, resp.ConfigResources = kerr.UnsupportedVersion.Code, nil
			r.Reply(resp)
			return
		}
		for _, name := range names {
			row := kmsg.NewListConfigResourcesResponseConfigResource()
			row.Name, row.Type = name, kind
			resp.ConfigResources = append(resp.ConfigResources, row)
		}
	}
	r.Reply(resp)
}
