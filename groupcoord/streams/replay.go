package streams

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
	case modern.StreamsMetadata:
		v := groupValue{readyTopology: -1, storedTopologyEpoch: -1, failedTopologyEpoch: -1}
		if err = schema.ReadValue(value, &v); err == nil {
			g.groupValue = v
		}
	case modern.StreamsTopology:
		err = modern.Read(value, func(v *topologyValue) { g.topology, g.plan = newTopology(v.epoch, v.subtopologies), nil })
	case modern.StreamsTarget:
		err = modern.Read(value, func(v *modern.Target) { g.Target = *v })
	case modern.StreamsMember:
		err = modern.Read(value, func(v *memberValue) { g.replayMember(subkey, *v) })
	case modern.StreamsMemberTarget:
		err = modern.Read(value, func(v *targetValue) { g.targets[subkey] = tasksByRoleOf(v.tasks, 0) })
	case modern.StreamsAssignment:
		err = modern.Read(value, func(v *assignmentValue) {
			m := g.GetOrCreateMember(subkey)
			m.Epoch, m.PreviousEpoch, m.state = v.epoch, v.previousEpoch, v.state
			g.setAssignment(m, tasksByRoleOf(v.assigned, v.epoch), tasksByRoleOf(v.revoking, v.epoch))
		})
	}
	g.InLog = g.InLog || err == nil
	return err
}

func (g *Group) replayTombstone(kind int16, subkey string) {
	switch kind {
	case modern.StreamsMetadata:
		g.InLog = false
	case modern.StreamsTopology:
		g.topology, g.plan = nil, nil
	case modern.StreamsTarget:
		g.Target = modern.Target{Epoch: -1}
	case modern.StreamsMemberTarget:
		delete(g.targets, subkey)
	case modern.StreamsAssignment:
		if m := g.Members[subkey]; m != nil {
			m.Epoch, m.PreviousEpoch = modern.LeaveEpoch, modern.LeaveEpoch
			g.setAssignment(m, tasksByRole{}, tasksByRole{})
		}
	case modern.StreamsMember:
		if m := g.Members[subkey]; m != nil {
			g.setAssignment(m, tasksByRole{}, tasksByRole{})
			g.removeFromCounts(m)
			g.Drop(m)
		}
		if len(g.Members) == 0 {
			g.shutdownMember = ""
		}
	}
}

// addMember implements modern.Hooks.AddMember.
func (g *Group) addMember(id string) *member {
	m := newMember(id)
	g.bytes += m.size()
	return m
}

func (g *Group) replayMember(id string, v memberValue) {
	m := g.GetOrCreateMember(id)
	assigned, revoking := m.assigned, m.revoking
	// Task ownership is counted per process ID, so release the member's tasks before its process ID changes.
	g.setAssignment(m, tasksByRole{}, tasksByRole{})
	g.removeFromCounts(m)
	m.memberValue = v
	g.setAssignment(m, assigned, revoking)
	g.bytes += m.size()
	g.SetInstance(m.instanceID, m)
	if m.endpoint != nil {
		g.withEndpoint[id] = m
	}
}

// removeFromCounts removes a member from the group's derived state.
func (g *Group) removeFromCounts(m *member) {
	g.bytes -= m.size()
	delete(g.withEndpoint, m.ID)
	g.UnsetInstance(m.instanceID, m)
}

// setAssignment replaces a member's tasks.
func (g *Group) setAssignment(m *member, assigned, revoking tasksByRole) {
	g.countOwners(m.processID, -1, m.assigned, m.revoking)
	m.assigned, m.revoking, m.endpointCache = assigned, revoking, nil
	g.countOwners(m.processID, 1, assigned, revoking)
}

func (g *Group) countOwners(process string, by int, has ...tasksByRole) {
	for _, d := range has {
		for r := range numRoles {
			for t := range d[r] {
				modern.AddCounts(g.processOwners, by, processTask{t, r, process})
				if r == active {
					modern.AddCounts(g.activeOwners, by, t)
				}
			}
		}
	}
}
