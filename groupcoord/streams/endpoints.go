package streams

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	endpointPartitions = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint
	activePartition    = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition
	standbyPartition   = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition
)

// endpointCache caches the partitions that can be queried at a member's endpoint. It is valid only while the group's
// resolved topology is the one in the plan field.
type endpointCache struct {
	plan       *plan
	partitions endpointPartitions
}

// endpoints returns the partitions whose state can be queried at each endpoint, with one entry for each member.
func (h *heartbeat) endpoints() []endpointPartitions {
	all := []endpointPartitions{}
	for _, id := range slices.Sorted(maps.Keys(h.g.withEndpoint)) {
		if m := h.g.withEndpoint[id]; id != h.after.ID && m != h.replaced {
			all = append(all, h.partitionsOf(m))
		}
	}
	if h.after.endpoint != nil {
		all = append(all, h.partitionsOf(h.after))
	}
	return all
}

func (h *heartbeat) partitionsOf(m *member) endpointPartitions {
	if m.endpointCache != nil && m.endpointCache.plan == h.plan {
		return m.endpointCache.partitions
	}
	l := &endpointCache{plan: h.plan}
	l.partitions.UserEndpoint = kmsg.Endpoint{Host: m.endpoint.host, Port: m.endpoint.port}
	l.partitions.ActivePartitions, l.partitions.StandbyPartitions = []activePartition{}, []standbyPartition{}
	h.eachSource(m.assigned[active], func(topic string, partitions []int32) {
		l.partitions.ActivePartitions = append(l.partitions.ActivePartitions,
			activePartition{Topic: topic, Partitions: partitions})
	})
	copies := tasks{}
	for _, r := range []role{standby, warmup} {
		for t := range m.assigned[r] {
			copies[t] = 0
		}
	}
	h.eachSource(copies, func(topic string, partitions []int32) {
		l.partitions.StandbyPartitions = append(l.partitions.StandbyPartitions,
			standbyPartition{Topic: topic, Partitions: partitions})
	})
	m.endpointCache = l
	return l.partitions
}

// eachSource calls fn for each source topic of the tasks in t, with the partitions that those tasks read.
func (h *heartbeat) eachSource(t tasks, fn func(topic string, partitions []int32)) {
	for _, ids := range t.bySubtopology() {
		s := h.topology.byID[ids.subtopology]
		if s == nil {
			continue
		}
		for _, topic := range sourcesOf(s) {
			_, has, _ := h.g.Host.Topics.TopicByName(topic)
			if n, _ := slices.BinarySearch(ids.partitions, has); n > 0 {
				fn(topic, ids.partitions[:n])
			}
		}
	}
}
