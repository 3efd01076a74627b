package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ReadShareGroupState (key 84), version 0. A partition's new leader sends it to load a share group's state for that
// partition. The request also fences the partition's earlier leaders.
func (h *Handlers) readShareGroupState(r *wire.Request) {
	h.shareCoordinator(r).Read(r.Body.(*kmsg.ReadShareGroupStateRequest),
		func(resp *kmsg.ReadShareGroupStateResponse) { r.Reply(resp) })
}
