package consumer

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// Replay implements modern.Group. After log compaction, a member's records may be replayed in any order.
func (g *Group) Replay(kind int16, subkey string, value []byte) (err error) {
	if value == nil {
		g.replayTombstone(kind, subkey)
		return nil
	}
	switch kind {
	case modern.ConsumerMetadata:
		err = modern.Read(value, func(v *schema.ConsumerMetadata) { g.epoch, g.topicsHash = v.Epoch, v.TopicsHash })
	case modern.ConsumerTopics:
		g.hasTopicsRecord = true
	case modern.ConsumerTarget:
		err = modern.Read(value, func(v *modern.Target) { g.Target = *v })
	case modern.ConsumerRegex:
		err = modern.Read(value, func(v *matchesValue) { g.subs.setMatches(subkey, &v.Matches) })
	case modern.ConsumerMember:
		err = modern.Read(value, func(v *schema.ConsumerMember) { g.replayMember(subkey, v) })
	case modern.ConsumerMemberTarget:
		err = modern.Read(value, func(v *schema.ConsumerMemberTarget) {
			g.targets[subkey] = readOwned(v.Topics, 0).byTopic()
		})
	case modern.ConsumerAssignment:
		err = modern.Read(value, func(v *schema.ConsumerAssignment) {
			m := g.GetOrCreateMember(subkey)
			m.Epoch, m.PreviousEpoch, m.state = v.Epoch, v.PreviousEpoch, memberState(v.State)
			g.setAssignment(m, readOwned(v.Assigned, v.Epoch), readOwned(v.Revoking, v.Epoch))
		})
	}
	g.InLog = g.InLog || err == nil
	return err
}

func (g *Group) replayTombstone(kind int16, subkey string) {
	switch kind {
	case modern.ConsumerMetadata:
		g.InLog = false
	case modern.ConsumerTopics:
		g.hasTopicsRecord = false
	case modern.ConsumerTarget:
		g.Target = modern.Target{Epoch: -1}
	case modern.ConsumerRegex:
		g.subs.setMatches(subkey, nil)
	case modern.ConsumerMemberTarget:
		delete(g.targets, subkey)
	case modern.ConsumerAssignment:
		if m := g.Members[subkey]; m != nil {
			m.Epoch, m.PreviousEpoch = modern.LeaveEpoch, modern.LeaveEpoch
			g.setAssignment(m, nil, nil)
		}
	case modern.ConsumerMember:
		if m := g.Members[subkey]; m != nil {
			g.setAssignment(m, nil, nil)
			g.removeFromCounts(m)
			g.Drop(m)
		}
	}
}

// addMember implements modern.Hooks.AddMember.
func (g *Group) addMember(id string) *member {
	m := g.newMember(id)
	g.subs.add(m.subscription)
	return m
}

// newMember returns an empty member that isn't part of the group yet.
func (g *Group) newMember(id string) *member {
	return &member{BaseMember: modern.NewBaseMember(id), rebalanceTimeoutMillis: -1, subscription: g.subs.find(nil, "")}
}

func (g *Group) replayMember(id string, v *schema.ConsumerMember) {
	m := g.GetOrCreateMember(id)
	g.removeFromCounts(m)
	pattern := ""
	if v.Pattern != nil {
		pattern = *v.Pattern
	}
	m.instanceID, m.rackID, m.clientID, m.clientHost = v.InstanceID, v.RackID, v.ClientID, v.ClientHost
	m.rebalanceTimeoutMillis, m.assignor, m.classic = v.RebalanceTimeoutMillis, v.Assignor, (*ClassicMember)(v.Classic)
	g.classic.add(m.classic, 1)
	m.subscription = g.subs.find(v.Topics, pattern)
	g.subs.add(m.subscription)
	g.SetInstance(m.instanceID, m)
	if m.assignor != nil {
		g.assignors[*m.assignor]++
	}
}

// removeFromCounts subtracts a member from the group's per-member statistics, such as the number of members that
// request each assignor.
func (g *Group) removeFromCounts(m *member) {
	g.subs.remove(m.subscription)
	g.classic.add(m.classic, -1)
	g.UnsetInstance(m.instanceID, m)
	if m.assignor != nil {
		modern.AddCounts(g.assignors, -1, *m.assignor)
	}
}

// setAssignment replaces a member's partitions.
func (g *Group) setAssignment(m *member, assigned, revoking owned) {
	for _, previous := range []owned{m.assigned, m.revoking} {
		for _, t := range previous {
			holders := g.owners[t.id]
			for _, p := range t.partitions {
				if holders[p] == m.ID {
					delete(holders, p)
				}
			}
			if len(holders) == 0 {
				delete(g.owners, t.id)
			}
		}
	}
	m.assigned, m.revoking = assigned, revoking
	for _, has := range []owned{assigned, revoking} {
		for _, t := range has {
			holders := g.owners[t.id]
			if holders == nil {
				holders = make(map[int32]string, len(t.partitions))
				g.owners[t.id] = holders
			}
			for _, p := range t.partitions {
				holders[p] = m.ID
			}
		}
	}
}
