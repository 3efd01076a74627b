package streams

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	locatedPartitions = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint
	activePartition   = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition
	standbyPartition  = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition
)

// located caches the partitions that can be queried at a member's endpoint, for one plan.
type located struct {
	plan *plan
	at   locatedPartitions
}

// endpoints returns the partitions whose state can be queried at each endpoint, with one entry for each member.
func (h *heartbeat) endpoints() []locatedPartitions {
	all := []locatedPartitions{}
	for _, id := range slices.Sorted(maps.Keys(h.g.reachable)) {
		if m := h.g.reachable[id]; id != h.after.ID && m != h.replaced {
			all = append(all, h.locate(m))
		}
	}
	if h.after.endpoint != nil {
		all = append(all, h.locate(h.after))
	}
	return all
}

func (h *heartbeat) locate(m *member) locatedPartitions {
	if m.located != nil && m.located.plan == h.plan {
		return m.located.at
	}
	l := &located{plan: h.plan}
	l.at.UserEndpoint = kmsg.Endpoint{Host: m.endpoint.host, Port: m.endpoint.port}
	l.at.ActivePartitions, l.at.StandbyPartitions = []activePartition{}, []standbyPartition{}
	h.eachSource(m.assigned[active], func(topic string, partitions []int32) {
		l.at.ActivePartitions = append(l.at.ActivePartitions, activePartition{Topic: topic, Partitions: partitions})
	})
	copies := tasks{}
	for _, r := range []role{standby, warmup} {
		for t := range m.assigned[r] {
			copies[t] = 0
		}
	}
	h.eachSource(copies, func(topic string, partitions []int32) {
		l.at.StandbyPartitions = append(l.at.StandbyPartitions, standbyPartition{Topic: topic, Partitions: partitions})
	})
	m.located = l
	return l.at
}

// eachSource calls fn with the partitions that tasks read.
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
