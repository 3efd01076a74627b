package streams

import (
	"maps"
)

// reconcile returns the member's next state on the way to its target assignment. has holds the tasks that the member
// reports owning, and is valid only if known is set. ok is false if the member must rejoin.
func (g *Group) reconcile(m *member, target tasksByRole, targetEpoch int32, has tasksByRole,
	known bool) (_ *member, ok bool) {
	hasRevoked := func(d tasksByRole) bool { return known && !has.intersects(d) }
	epoch := m.Epoch
	switch m.state {
	case stable:
		if m.Epoch == targetEpoch {
			return m, true
		}
	case unrevokedTasks:
		if !hasRevoked(m.revoking) {
			return m, true
		}
		epoch++
	case unreleasedTasks:
	default: // an unknown state, written by a newer version
		if !known || !has.empty() {
			return nil, false
		}
		epoch = targetEpoch
	}
	s := g.step(m, target, targetEpoch)
	next := *m
	next.PreviousEpoch, next.endpointCache = m.Epoch, nil
	mustRevoke := !s.revoke.empty() && !hasRevoked(s.revoke)
	s.promote(m.assigned, target[active], mustRevoke)
	if mustRevoke {
		next.state, next.Epoch, next.assigned, next.revoking = unrevokedTasks, epoch, s.keep, s.revoke
		return &next, true
	}
	for r := range numRoles {
		maps.Copy(s.keep[r], s.add[r])
	}
	next.state, next.Epoch, next.assigned, next.revoking = stable, targetEpoch, s.keep, tasksByRole{}
	if s.hasUnreleased {
		next.state = unreleasedTasks
	}
	return &next, true
}

// step is the difference between a member's assignment and its target.
type step struct {
	keep, revoke, add tasksByRole
	// hasUnreleased is set if the member must wait for tasks that other members still own.
	hasUnreleased bool
}

func (g *Group) step(m *member, target tasksByRole, targetEpoch int32) (s step) {
	for r := range numRoles {
		s.keep[r], s.revoke[r], s.add[r] = tasks{}, tasks{}, tasks{}
		for t, epoch := range m.assigned[r] {
			if target[r].has(t) {
				s.keep[r][t] = epoch
			} else {
				s.revoke[r][t] = epoch
			}
		}
		since := int32(0)
		if r == active {
			since = targetEpoch
		}
		for t := range target[r] {
			switch {
			case m.assigned[r].has(t):
			case g.isUnreleased(m, r, t):
				s.hasUnreleased = true
			default:
				s.add[r][t] = since
			}
		}
	}
	// A task that only changes its role on this member keeps its local state there.
	s.changeRole(m.assigned[active], active, standby)
	s.changeRole(m.assigned[standby], standby, warmup)
	s.changeRole(m.assigned[warmup], warmup, standby)
	for _, r := range []role{standby, warmup} {
		for t := range m.assigned[r] {
			if target[active].has(t) {
				delete(s.revoke[r], t)
			}
		}
	}
	return s
}

// changeRole immediately assigns a task in its new role if the member already has it in another role. If the old role
// is active, the member must still revoke the task in that role.
func (s *step) changeRole(has tasks, from, to role) {
	for t := range has {
		if s.add[to].has(t) {
			delete(s.add[to], t)
			s.keep[to][t] = 0
			if from != active {
				delete(s.revoke[from], t)
			}
		}
	}
}

// promote lets the member keep its standby and warm-up tasks until they are promoted to active.
func (s *step) promote(has tasksByRole, target tasks, mustRevoke bool) {
	for _, r := range []role{standby, warmup} {
		for t := range has[r] {
			if target.has(t) && (mustRevoke || !s.add[active].has(t)) {
				s.keep[r][t] = 0
			}
		}
	}
}

// isUnreleased reports whether a task cannot be assigned to a member in a role yet. An active task must first be
// released by all other members (rule STRM-05 in kafka-rules.md), and a process can hold only one copy of a task's
// state.
func (g *Group) isUnreleased(m *member, r role, t task) bool {
	for other := range numRoles {
		n := g.processOwners[processTask{t, other, m.processID}]
		if m.assigned[other].has(t) {
			n--
		}
		if n > 0 {
			return true
		}
	}
	return r == active && g.activeOwners[t] > 0
}
