package consumer

import (
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/internal/config"
)

// Assignors lists the assignors that clients may request. The first one is the default.
func Assignors(settings config.Layers) []string {
	supported := settings.List(config.Broker, "group.consumer.assignors")
	supported = slices.DeleteFunc(supported, func(name string) bool { return assign.ByName(name) == nil })
	if len(supported) == 0 {
		return []string{"uniform"}
	}
	return supported
}

// assignor returns the name of the assignor that most members request (rule NGRP-16 in kafka-rules.md), taking into
// account that one member is changing its preference. before and after are that member's old and new preference.
func (g *Group) assignor(before, after *string) string {
	votes := func(name string) int {
		n := g.assignors[name]
		if before != nil && *before == name {
			n--
		}
		if after != nil && *after == name {
			n++
		}
		return n
	}
	supported := Assignors(g.Settings())
	best, most := supported[0], 0
	for _, name := range slices.Sorted(slices.Values(supported)) {
		if n := votes(name); n > most {
			best, most = name, n
		}
	}
	return best
}

// assign computes the target assignment for the new group epoch and appends its records to h.records. It returns the
// target assignment of the member that sent the heartbeat.
func (h *heartbeat) assign(epoch int32) assign.Partitions {
	g := h.g
	input := h.assignorInput()
	assignor := assign.ByName(g.assignor(h.before.assignor, h.after.assignor))
	targets := assignor(input)

	// Only the targets that have changed are written.
	for i := range input.Members {
		m := &input.Members[i]
		if m.Assigned == nil || !m.Assigned.Equal(targets[m.ID]) {
			h.records = append(h.records, g.targetRecord(m.ID, targets[m.ID]))
		}
	}
	h.records = append(h.records, g.NewAssignmentRecord(h.out, epoch, h.out.Wall))
	return targets[h.after.ID]
}

// assignorInput describes the group as it will be after the heartbeat, with each member's previous target assignment.
func (h *heartbeat) assignorInput() assign.Group {
	g := h.g
	input := assign.Group{Members: make([]assign.Member, 0, len(g.Members)+1), NumPartitions: map[[16]byte]int32{}}
	topicsOf := map[*subscription][][16]byte{}
	add := func(m *member, previousTarget assign.Partitions) {
		topics, known := topicsOf[m.subscription]
		if !known {
			topics = h.topicIDs(m.subscription, input.NumPartitions)
			topicsOf[m.subscription] = topics
		}
		input.Members = append(input.Members,
			assign.Member{ID: m.ID, InstanceID: m.instanceID, Topics: topics, Assigned: previousTarget})
	}

	for id, m := range g.Members {
		if m != h.replaced && id != h.after.ID {
			add(m, g.targets[id])
		}
	}
	if h.replaced != nil {
		add(h.after, g.targets[h.replaced.ID])
	} else {
		add(h.after, g.targets[h.after.ID])
	}

	input.Heterogeneous = len(topicsOf) > 1
	slices.SortFunc(input.Members, func(a, b assign.Member) int { return cmp.Compare(a.ID, b.ID) })
	return input
}

// topicIDs returns the sorted IDs of a subscription's topics, and stores their partition counts in numPartitions.
func (h *heartbeat) topicIDs(sub *subscription, numPartitions map[[16]byte]int32) [][16]byte {
	names := sub.topics
	matches := h.matched[sub.pattern]
	if matches == nil {
		matches = h.g.subs.matches[sub.pattern]
	}
	if matches != nil {
		names = slices.Concat(names, matches.Topics)
	}
	ids := make([][16]byte, 0, len(names))
	for _, name := range names {
		if id, n, ok := h.g.Host.Topics.TopicByName(name); ok {
			ids = append(ids, id)
			numPartitions[id] = n
		}
	}
	slices.SortFunc(ids, assign.CompareIDs)
	return slices.Compact(ids)
}
