package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ReadShareGroupStateSummary (key 87), versions 0 and 1. The group coordinator sends it to describe a group's offsets.
//
//	v1  delivery complete count (KIP-1226)
func (h *Handlers) readShareGroupStateSummary(r *wire.Request) {
	h.shareCoordinator(r).Summary(r.Body.(*kmsg.ReadShareGroupStateSummaryRequest),
		func(resp *kmsg.ReadShareGroupStateSummaryResponse) { r.Reply(resp) })
}
