package groupcoord

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/consumer"
	"github.com/kbroker/kbroker/groupcoord/modern"
)

// Subscribes reports whether a group is known to subscribe to a topic. During the rebalance of a classic group, the
// subscriptions of its latest generation apply.
func (s *Shard) Subscribes(id, topic string) bool {
	if m := s.modernGroup(id); m != nil {
		return m.Subscribes(topic)
	}
	g := s.groups[id]
	return g != nil && g.subscribed != nil && g.subscribesTo(topic)
}

// updateSubscribedTopics recomputes the topics of one of the shard's classic groups.
func (s *Shard) updateSubscribedTopics(g *group) {
	s.countSubscriber(g, -1)
	g.computeSubscribedTopics()
	s.countSubscriber(g, +1)
}

// countSubscriber adds change to s.subscribers for each of a group's topics.
func (s *Shard) countSubscriber(g *group, change int) {
	for topic := range g.subscribed {
		if s.subscribers[topic] += change; s.subscribers[topic] == 0 {
			delete(s.subscribers, topic)
		}
	}
}

// Subscription returns what a group's members subscribe to, and whether the group is Stable. Unlike Subscribes, it
// covers the members that are joining a classic group.
func (s *Shard) Subscription(id string) (_ modern.Subscription, isStable bool) {
	if m := s.modernGroup(id); m != nil {
		return m.Subscription(), m.State() == stable.String()
	}
	if g := s.groups[id]; g != nil {
		return g.subscription(), g.state == stable
	}
	return modern.Subscription{}, false
}

func (g *group) subscription() modern.Subscription {
	topics := map[string]struct{}{}
	for _, m := range g.members {
		// A consumer lists the same topics for each of its protocols. Invalid metadata adds none.
		if g.usesConsumerProtocol() && len(m.protocols) > 0 {
			addSubscription(topics, m.protocols[0].metadata)
		}
	}
	return modern.Subscription{Topics: slices.Sorted(maps.Keys(topics))}
}

// reportSubscription calls modern.Host.Subscribed for a classic group.
func (s *Shard) reportSubscription(g *group, event modern.SubscriptionEvent) {
	if s.host.Subscribed != nil {
		s.host.Subscribed(g.id, event, g.subscription())
	}
}

// reportDeletions calls modern.Host.Subscribed for groups that a request has deleted.
func (s *Shard) reportDeletions(ids []string) {
	if s.host.Subscribed == nil {
		return
	}
	for _, id := range ids {
		s.host.Subscribed(id, modern.GroupDeleted, modern.Subscription{})
	}
}

// SubscribedTopics returns those of the existing topics that a subscription includes, sorted. It matches the patterns
// again, because a group does that only at a heartbeat. existing must be sorted.
func SubscribedTopics(s modern.Subscription, existing []string) []string {
	var topics []string
	for _, pattern := range s.Patterns {
		topics = append(topics, consumer.Matching(pattern, existing)...)
	}
	topics = slices.DeleteFunc(topics, func(topic string) bool {
		_, denied := slices.BinarySearch(s.Denied, topic)
		return denied
	})

	for _, topic := range s.Topics {
		if _, exists := slices.BinarySearch(existing, topic); exists {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}
