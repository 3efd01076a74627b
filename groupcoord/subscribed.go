package groupcoord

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
