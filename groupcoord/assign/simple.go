package assign

import "slices"

// Simple is the assignor of share groups, in which a partition may be assigned to several members. If there are more
// members than partitions, all partitions get the same number of members, give or take one. Otherwise each member gets
// an equal share of the partitions. Members keep their partitions where possible.
func Simple(g Group) map[string]Partitions {
	if len(g.Members) == 0 {
		return nil
	}
	members := memberOrder(g.Members)
	out := make([]Partitions, len(members)) // by member index
	for i, m := range members {
		out[i] = make(Partitions, len(m.Topics))
	}
	if !g.isHeterogeneous() {
		// Homogeneous subscriptions: distribute the partitions of all topics together.
		subscribers := make([]int32, len(members))
		var assignable []topicPartition
		for i := range members {
			subscribers[i] = int32(i)
		}
		for _, id := range members[0].Topics {
			assignable = g.appendReady(assignable, id)
		}
		s := newSharedAssigner(members, subscribers, assignable)
		for i, m := range members {
			for _, id := range m.Assigned.topicOrder() {
				s.addCurrent(i, id)
			}
		}
		s.assign(func(p topicPartition) uint32 { return 31*hashID(p.topic) + uint32(p.partition) })
		s.appendTo(out)
	} else {
		// Heterogeneous subscriptions: distribute each topic separately.
		subscribers := map[[16]byte][]int32{}
		for i, m := range members {
			for _, id := range m.Topics {
				subscribers[id] = append(subscribers[id], int32(i))
			}
		}
		for id, subscribers := range subscribers {
			s := newSharedAssigner(members, subscribers, g.appendReady(nil, id))
			for i := range members {
				s.addCurrent(i, id)
			}
			s.assign(func(p topicPartition) uint32 { return uint32(p.partition) })
			s.appendTo(out)
		}
	}
	result := make(map[string]Partitions, len(members))
	for i, m := range members {
		for id, numbers := range out[i] {
			slices.Sort(numbers)
			out[i][id] = slices.Compact(numbers)
		}
		result[m.ID] = out[i]
	}
	return result
}

// topicPartition identifies a partition by topic ID.
type topicPartition struct {
	topic     [16]byte
	partition int32
}

// appendReady adds the partitions of a topic that may be assigned.
func (g *Group) appendReady(to []topicPartition, topic [16]byte) []topicPartition {
	if g.Ready != nil {
		for _, p := range g.Ready[topic] {
			to = append(to, topicPartition{topic, p})
		}
		return to
	}
	for p := range g.NumPartitions[topic] {
		to = append(to, topicPartition{topic, p})
	}
	return to
}
