package handlers

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroups is the part of the group coordinator that serves KIP-848 consumer groups (*groupcoord.Service). Each
// method calls its done callback exactly once, from any goroutine, possibly before the method returns.
type ConsumerGroups interface {
	ConsumerGroupHeartbeat(c GroupCaller, r *kmsg.ConsumerGroupHeartbeatRequest,
		done func(*kmsg.ConsumerGroupHeartbeatResponse))
	ConsumerGroupDescribe(c GroupCaller, r *kmsg.ConsumerGroupDescribeRequest,
		done func(*kmsg.ConsumerGroupDescribeResponse))
}

// consumerGroupAPIs lists the APIs of consumer groups.
func consumerGroupAPIs() []API {
	return []API{
		api(kmsg.ConsumerGroupHeartbeat, 0, 1, (*Handlers).consumerGroupHeartbeat),
		api(kmsg.ConsumerGroupDescribe, 0, 1, (*Handlers).consumerGroupDescribe),
	}
}

// protocolDisabled reports whether a group protocol is disabled by a cluster feature or by
// group.coordinator.rebalance.protocols. The requests of a disabled protocol get UNSUPPORTED_VERSION (rule AV-12 in
// kafka-rules.md).
func (h *Handlers) protocolDisabled(feature, protocol string) bool {
	return h.Metadata.Image().Features()[feature] < 1 ||
		!slices.Contains(h.Static.List("group.coordinator.rebalance.protocols"), protocol)
}

func (h *Handlers) consumerGroupsDisabled() bool {
	return h.protocolDisabled("group.version", "consumer")
}
