package metadata

import "slices"

// This file has the transitions of a link's topics. The controller rejects one if a topic isn't in a state that it
// starts from.
//
//	Following, Promoting, Stopped   StopTopic          Stopped
//	Stopped                         ResumeTopics       Following
//	Promotion.StartsFrom            BeginPromotion     Promoting
//	Following, Stopped              DetachTopics       Promoting
//	Promoting                       AbandonPromotion   Following
//	Promoting                       SealTopics         Sealed
//	Sealed                          FinishPromotion    Promoted

// TopicsIn returns the link's topics that are in one of the given states, sorted by name.
func (s LinkState) TopicsIn(states ...MirrorState) []string {
	return slices.DeleteFunc(s.img.MirrorTopics(s.link), func(name string) bool {
		state, _ := s.img.MirrorState(name)
		return !slices.Contains(states, state)
	})
}

func (s LinkState) move(topics []string, reason string, to MirrorState, from ...MirrorState) MoveFollowed {
	moved := make([]MovedTopic, len(topics))
	for n, name := range topics {
		moved[n] = MovedTopic{Name: name, Reason: reason}
	}
	return MoveFollowed{Link: s.link, Topics: moved, From: from, To: to}
}

// StopTopic stops a mirror, provided that it is still in its state in this image. The topic keeps its records.
func (s LinkState) StopTopic(topic, reason string) MoveFollowed {
	op := s.move([]string{topic}, reason, Stopped)
	if state, _ := s.img.MirrorState(topic); state.IsMirror() {
		op.From = []MirrorState{state}
	}
	return op
}

// ResumeTopics mirrors stopped topics again.
func (s LinkState) ResumeTopics(topics ...string) MoveFollowed {
	return s.move(topics, "", Following, Stopped)
}

// StartsFrom returns the states of the topics that a promotion may take.
func (p Promotion) StartsFrom() []MirrorState {
	if p.Force {
		return []MirrorState{Following, Stopped, Promoting}
	}
	return []MirrorState{Following}
}

// BeginPromotion adds topics to a promotion.
func (s LinkState) BeginPromotion(topics []string, p Promotion) MoveFollowed {
	op := s.move(topics, "", Promoting, p.StartsFrom()...)
	op.Promotion = p
	return op
}

// PromotedByWrite is the Promotion.Why of a topic of a writable link that a client has produced to.
const PromotedByWrite = "a client produced to the topic in this cluster, so it is no longer mirrored"

// DetachTopics begins a forced promotion that the operator did not request. It doesn't replace another promotion.
func (s LinkState) DetachTopics(topics []string, nowMillis int64, why string) MoveFollowed {
	op := s.move(topics, "", Promoting, Following, Stopped)
	op.Promotion = Promotion{BegunMillis: nowMillis, Force: true, Why: why}
	return op
}

// AbandonPromotion lets the topics of a failed promotion be mirrored as before.
func (s LinkState) AbandonPromotion(topics []string, p Promotion, reason string) MoveFollowed {
	op := s.move(topics, reason, Following, Promoting)
	op.Promotion = p
	return op
}

// SealTopics freezes the end offsets of a promotion's topics. It can't be undone.
func (s LinkState) SealTopics(topics []MovedTopic, p Promotion) MoveFollowed {
	return MoveFollowed{Link: s.link, Topics: topics, From: []MirrorState{Promoting}, To: Sealed, Promotion: p}
}

// FinishPromotion makes sealed topics writable.
func (s LinkState) FinishPromotion(topics []string) MoveFollowed {
	return s.move(topics, "", Promoted, Sealed)
}
