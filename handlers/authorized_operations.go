package handlers

import (
	"math/bits"

	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// operations returns the operations that the client may perform on a resource. Each bit is one of Kafka's AclOperation
// values (KIP-430). all is the set of operations that apply to the resource type.
func (h *Handlers) operations(r *wire.Request, kind kmsg.ACLResourceType, name string, all int32) int32 {
	if h.Authorizer == nil {
		return all
	}
	allowed := int32(0)
	for left := all; left != 0; left &= left - 1 {
		if op := bits.TrailingZeros32(uint32(left)); h.hasPermission(r, kmsg.ACLOperation(op), kind, name) {
			allowed |= 1 << op
		}
	}
	return allowed
}
