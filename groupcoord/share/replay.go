package share

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
)

// Replay implements modern.Group. After log compaction, a member's records may be replayed in any order.
func (g *Group) Replay(kind int16, subkey string, value []byte) (err error) {
	if kind != modern.ShareAssignment {
		g.upToDateVersion = 0
	}
	if value == nil {
		g.replayTombstone(kind, subkey)
		return nil
	}
	switch kind {
	case modern.ShareMetadata:
		err = modern.Read(value, func(v *groupValue) { g.epoch, g.topicsHash = v.epoch, v.topicsHash })
	case modern.ShareTarget:
		err = modern.Read(value, func(v *modern.Target) { g.Target = *v })
	case modern.ShareInitialized:
		err = modern.Read(value, func(v *statesValue) { g.states = v.states })
	case modern.ShareMember:
		err = modern.Read(value, func(v *memberValue) {
			m := g.GetOrCreateMember(subkey)
			g.count(m, -1)
			m.rackID, m.clientID, m.clientHost, m.topics = v.rackID, v.clientID, v.clientHost, v.topics
			g.count(m, 1)
		})
	case modern.ShareMemberTarget:
		err = modern.Read(value, func(v *targetValue) { g.targets[subkey] = v.partitions })
	case modern.ShareAssignment:
		err = modern.Read(value, func(v *assignmentValue) {
			m := g.GetOrCreateMember(subkey)
			m.Epoch, m.PreviousEpoch, m.assigned = v.epoch, v.previousEpoch, v.assigned
		})
	default:
		return nil
	}
	g.InLog = g.InLog || err == nil
	return err
}

func (g *Group) replayTombstone(kind int16, subkey string) {
	switch kind {
	case modern.ShareMetadata:
		g.InLog = false
	case modern.ShareTarget:
		g.Target = modern.Target{Epoch: -1}
	case modern.ShareInitialized:
		g.states = states{}
	case modern.ShareMemberTarget:
		delete(g.targets, subkey)
	case modern.ShareAssignment:
		if m := g.Members[subkey]; m != nil {
			m.Epoch, m.PreviousEpoch, m.assigned = modern.LeaveEpoch, modern.LeaveEpoch, nil
		}
	case modern.ShareMember:
		if m := g.Members[subkey]; m != nil {
			g.count(m, -1)
			g.Drop(m)
		}
	}
}

// addMember implements modern.Hooks.AddMember.
func (g *Group) addMember(id string) *member {
	m := newMember(id)
	g.count(m, 1)
	return m
}

// count updates the group's subscriber counts and total size for a member. The argument by is 1 to add the member, or
// -1 to subtract it.
func (g *Group) count(m *member, by int) {
	modern.AddCounts(g.subscribers, by, m.topics...)
	g.bytes += by * m.size()
}
