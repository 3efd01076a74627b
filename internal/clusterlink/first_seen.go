package clusterlink

import (
	"maps"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// firstSeen holds when this broker learned that a promotion was requested, or that a topic was sealed. The metadata has
// these times too, but on other brokers' clocks, so they serve only to identify the event.
type firstSeen struct {
	mu     sync.Mutex
	events map[int64]time.Time // by Promotion.BegunMillis or SealedMillis
}

// at returns when the event was first seen, which is now if it is new.
func (s *firstSeen) at(eventMillis int64) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, seen := s.events[eventMillis]; !seen {
		if s.events == nil {
			s.events = map[int64]time.Time{}
		}
		s.events[eventMillis] = time.Now()
	}
	return s.events[eventMillis]
}

// observe notes the link's promotions in progress, and forgets the finished ones.
func (s *firstSeen) observe(img *metadata.Image, link string) {
	current := map[int64]bool{}
	for _, name := range img.LinkState(link).TopicsIn(metadata.Promoting, metadata.Sealed) {
		topic, _ := img.MirrorTopic(name)
		current[topic.Promotion.BegunMillis] = true
		if topic.State == metadata.Sealed {
			current[topic.SealedMillis] = true
		}
	}
	for event := range current {
		s.at(event)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.events, func(event int64, _ time.Time) bool { return !current[event] })
}

// toLocal converts a time on the clock of the broker that requested a promotion to this broker's clock.
func (s *firstSeen) toLocal(p metadata.Promotion, requesterMillis int64) time.Time {
	return s.at(p.BegunMillis).Add(millis(requesterMillis - p.BegunMillis))
}

// toRequester is the inverse of toLocal.
func (s *firstSeen) toRequester(p metadata.Promotion, local time.Time) (requesterMillis int64) {
	return p.BegunMillis + local.Sub(s.at(p.BegunMillis)).Milliseconds()
}
