package consumer

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
)

// Replay is part of modern.Group. After compaction the records of a member may come in any order.
func (g *Group) Replay(kind int16, about string, value []byte) (err error) {
	if value == nil {
		g.replayTombstone(kind, about)
		return nil
	}
	switch kind {
	case modern.ConsumerMetadata:
		err = modern.Read(value, func(v *groupValue) { g.epoch, g.topicsHash = v.epoch, v.topicsHash })
	case modern.ConsumerTopics:
		g.hasTopicsRecord = true
	case modern.ConsumerTarget:
		err = modern.Read(value, func(v *modern.Target) { g.Target = *v })
	case modern.ConsumerRegex:
		err = modern.Read(value, func(v *matchesValue) { g.subs.setMatches(about, &v.Matches) })
	case modern.ConsumerMember:
		err = modern.Read(value, func(v *memberValue) { g.replayMember(about, v) })
	case modern.ConsumerMemberTarget:
		err = modern.Read(value, func(v *targetValue) { g.targets[about] = sortOwned(v.topics, 0).byTopic() })
	case modern.ConsumerAssignment:
		err = modern.Read(value, func(v *assignmentValue) {
			m := g.Replayed(about)
			m.Epoch, m.PreviousEpoch, m.state = v.epoch, v.previousEpoch, v.state
			g.setAssignment(m, sortOwned(v.assigned, v.epoch), sortOwned(v.revoking, v.epoch))
		})
	}
	g.InLog = g.InLog || err == nil
	return err
}

func (g *Group) replayTombstone(kind int16, about string) {
	switch kind {
	case modern.ConsumerMetadata:
		g.InLog = false
	case modern.ConsumerTopics:
		g.hasTopicsRecord = false
	case modern.ConsumerTarget:
		g.Target = modern.Target{Epoch: -1}
	case modern.ConsumerRegex:
		g.subs.setMatches(about, nil)
	case modern.ConsumerMemberTarget:
		delete(g.targets, about)
	case modern.ConsumerAssignment:
		if m := g.Members[about]; m != nil {
			m.Epoch, m.PreviousEpoch = modern.Leaves, modern.Leaves
			g.setAssignment(m, nil, nil)
		}
	case modern.ConsumerMember:
		if m := g.Members[about]; m != nil {
			g.setAssignment(m, nil, nil)
			g.uncount(m)
			g.Drop(m)
		}
	}
}

// enroll is modern.Kind.Enroll.
func (g *Group) enroll(id string) *member {
	m := g.newMember(id)
	g.subs.add(m.reads)
	return m
}

// newMember returns an empty member that isn't part of the group yet.
func (g *Group) newMember(id string) *member {
	return &member{Seat: modern.NewSeat(id), rebalanceTimeoutMillis: -1, reads: g.subs.find(nil, "")}
}

func (g *Group) replayMember(id string, v *memberValue) {
	m := g.Replayed(id)
	g.uncount(m)
	pattern := ""
	if v.pattern != nil {
		pattern = *v.pattern
	}
	m.instanceID, m.rackID, m.clientID, m.clientHost = v.instanceID, v.rackID, v.clientID, v.clientHost
	m.rebalanceTimeoutMillis, m.assignor, m.classic = v.rebalanceTimeoutMillis, v.assignor, v.classic
	g.classic.add(m.classic, 1)
	m.reads = g.subs.find(v.topics, pattern)
	g.subs.add(m.reads)
	g.SetInstance(m.instanceID, m)
	if m.assignor != nil {
		g.assignors[*m.assignor]++
	}
}

// uncount removes a member from the group's counts.
func (g *Group) uncount(m *member) {
	g.subs.remove(m.reads)
	g.classic.add(m.classic, -1)
	g.UnsetInstance(m.instanceID, m)
	if m.assignor != nil {
		modern.Count(g.assignors, -1, *m.assignor)
	}
}

// setAssignment replaces a member's partitions.
func (g *Group) setAssignment(m *member, assigned, revoking owned) {
	for _, had := range []owned{m.assigned, m.revoking} {
		for _, t := range had {
			holders := g.holders[t.id]
			for _, p := range t.partitions {
				if holders[p] == m.ID {
					delete(holders, p)
				}
			}
			if len(holders) == 0 {
				delete(g.holders, t.id)
			}
		}
	}
	m.assigned, m.revoking = assigned, revoking
	for _, has := range []owned{assigned, revoking} {
		for _, t := range has {
			holders := g.holders[t.id]
			if holders == nil {
				holders = make(map[int32]string, len(t.partitions))
				g.holders[t.id] = holders
			}
			for _, p := range t.partitions {
				holders[p] = m.ID
			}
		}
	}
}
