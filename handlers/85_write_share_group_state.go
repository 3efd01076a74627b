package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// WriteShareGroupState (key 85), versions 0 and 1. A partition's leader sends it to persist the delivery state of a
// share group's records.
//
//	v1  delivery complete count (KIP-1226)
func (h *Handlers) writeShareGroupState(r *wire.Request) {
	h.shareCoordinator(r).Write(r.Body.(*kmsg.WriteShareGroupStateRequest),
		func(resp *kmsg.WriteShareGroupStateResponse) { r.Reply(resp) })
}
