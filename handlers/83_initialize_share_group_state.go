package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// InitializeShareGroupState (key 83), version 0. The group coordinator sends it before a group reads from a partition,
// and when the group's offsets are reset.
func (h *Handlers) initializeShareGroupState(r *wire.Request) {
	h.shareCoordinator(r).Initialize(r.Body.(*kmsg.InitializeShareGroupStateRequest),
		func(resp *kmsg.InitializeShareGroupStateResponse) { r.Reply(resp) })
}
