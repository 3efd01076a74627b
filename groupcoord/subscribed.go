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
