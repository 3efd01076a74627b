package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteShareGroupState (key 86), version 0. The group coordinator sends it when a share group or its offsets are
// deleted.
func (h *Handlers) deleteShareGroupState(r *wire.Request) {
	h.shareCoordinator(r).Delete(r.Body.(*kmsg.DeleteShareGroupStateRequest),
		func(resp *kmsg.DeleteShareGroupStateResponse) { r.Reply(resp) })
}
