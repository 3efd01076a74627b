package groupcoord

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/coord"
)

// RebalanceForCreatedTopics rebalances the stable classic groups that subscribe to one of these topics, and have none
// of its partitions. Kafka leaves that to the group's leader. librdkafka never does it for a topic that it still had in
// its cache when it joined, as it has after the restart of an in-memory broker.
func (s *Service) RebalanceForCreatedTopics(topics []string) {
	for _, partition := range s.runtime.Partitions() {
		// A shard that is unavailable is skipped, which is Kafka's behaviour.
		_ = s.runtime.Do(partition, func(m *Shard, out *coord.Output) { m.rebalanceForCreatedTopics(out, topics) })
	}
}

func (s *Shard) rebalanceForCreatedTopics(out *coord.Output, topics []string) {
	if !slices.ContainsFunc(topics, func(topic string) bool { return s.subscribers[topic] > 0 }) {
		return
	}
	for _, id := range s.groupIDs() {
		if g := s.groups[id]; g.in(stable) && slices.ContainsFunc(topics, g.awaitsTopic) {
			s.prepareRebalance(out, g, modern.Cause{Reason: "a subscribed topic was created"})
		}
	}
}

// awaitsTopic reports whether the group subscribes to a topic of which no partition is assigned.
func (g *group) awaitsTopic(topic string) bool {
	_, subscribed := g.subscribed[topic]
	return subscribed && !slices.ContainsFunc(g.members, func(m *member) bool {
		return len(groups.ClassicAssignment("consumer", m.assignment)[topic]) > 0
	})
}
