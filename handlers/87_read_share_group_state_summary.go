package handlers

import (
	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ReadShareGroupStateSummary (key 87), versions 0 and 1. The group coordinator sends it to describe a group's offsets.
// With a tagged field of kbroker's own, it tells a partition's leader to reload a group's state instead.
//
//	v1  delivery complete count (KIP-1226)
func (h *Handlers) readShareGroupStateSummary(r *wire.Request) {
	req := r.Body.(*kmsg.ReadShareGroupStateSummaryRequest)
	if !r.Internal() || !interbroker.IsShareReload(req) {
		h.shareCoordinator(r).Summary(req, func(resp *kmsg.ReadShareGroupStateSummaryResponse) { r.Reply(resp) })
		return
	}

	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			h.SharePartitions.Reload(req.GroupID, share.Key{Topic: t.TopicID, Partition: p.Partition})
		}
	}
	r.Reply(req.ResponseKind())
}
