package handlers

import (
	"github.com/kbroker/kbroker/groupcoord/streams"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StreamsGroups is the part of the group coordinator that serves KIP-1071 streams groups (*groupcoord.Service). Each
// method calls its done callback exactly once, from any goroutine, possibly before the method returns.
type StreamsGroups interface {
	StreamsGroupHeartbeat(c GroupCaller, r *kmsg.StreamsGroupHeartbeatRequest, done streams.HeartbeatCallback)
	StreamsGroupDescribe(c GroupCaller, r *kmsg.StreamsGroupDescribeRequest, done func(*kmsg.StreamsGroupDescribeResponse))
}

// streamsGroupAPIs lists the APIs of streams groups.
func streamsGroupAPIs() []API {
	return []API{
		api(kmsg.StreamsGroupHeartbeat, 0, 1, (*Handlers).streamsGroupHeartbeat).withElementBytes(2 << 10),
		api(kmsg.StreamsGroupDescribe, 0, 1, (*Handlers).streamsGroupDescribe),
		api(kmsg.StreamsGroupTopologyDescriptionUpdate, 0, 0, (*Handlers).streamsGroupTopologyDescriptionUpdate),
	}
}

func (h *Handlers) streamsGroupsDisabled() bool {
	return h.protocolDisabled("streams.version", "streams")
}
