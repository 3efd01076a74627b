package groupcoord

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// rebalance starts a rebalance, or continues the current one.
func (s *Shard) rebalance(out *coord.Output, g *group, reason string, attrs ...any) {
	if g.in(empty, completingRebalance, stable) {
		s.prepareRebalance(out, g, reason, attrs...)
	} else {
		s.maybeCompleteJoin(out, g)
	}
}

// prepareRebalance moves the group to PreparingRebalance, which requires all members to rejoin.
func (s *Shard) prepareRebalance(out *coord.Output, g *group, reason string, attrs ...any) {
	if g.state == completingRebalance {
		s.resetAssignments(out, g, kerr.RebalanceInProgress.Code)
	}
	s.stopAwaitingSync(g)
	first := g.state == empty
	g.transition(preparingRebalance, out.Wall)
	s.log.Debug("preparing to rebalance group", append([]any{"group", g.id, "generation", g.generation, "reason", reason},
		attrs...)...)
	switch {
	case first:
		s.awaitFirstJoins(out, g)
	case g.allJoined():
		s.completeJoin(out, g)
	default:
		s.completeJoinAt(g, out.Now+g.rebalanceTimeoutMillis())
	}
}

func (s *Shard) completeJoinAt(g *group, at int64) {
	s.timers.Cancel(g.joinTimer)
	g.joinTimer = coord.NewTimer(func(out *coord.Output) { s.completeJoin(out, g) })
	s.timers.Set(g.joinTimer, at)
}

// maybeCompleteJoin ends the join phase if all members have joined. It doesn't end the first join phase of a new group,
// which lasts for the initial rebalance delay.
func (s *Shard) maybeCompleteJoin(out *coord.Output, g *group) {
	if g.state == preparingRebalance && g.previous != empty && g.allJoined() {
		s.completeJoin(out, g)
	}
}

// maybeCompleteAfterLeave is like maybeCompleteJoin, but is called after a member has left. Unlike maybeCompleteJoin,
// it can also end the first join phase of a new group.
func (s *Shard) maybeCompleteAfterLeave(out *coord.Output, g *group) {
	if g.state == preparingRebalance && g.allJoined() {
		s.completeJoin(out, g)
	}
}

// completeJoin ends the join phase. It removes members that didn't join and starts the next generation (CGRP-11,
// CGRP-12).
func (s *Shard) completeJoin(out *coord.Output, g *group) {
	s.timers.Cancel(g.joinTimer)
	if g.state != preparingRebalance {
		return
	}
	for _, m := range append([]*member(nil), g.members...) {
		if m.join == nil && !m.static() {
			s.log.Debug("member did not rejoin within the rebalance timeout", "group", g.id, "member", m.id)
			s.timers.Cancel(m.session)
			g.remove(m)
			out.Due.MembersExpired++
		}
	}
	if !g.electLeader() && len(g.members) > 0 {
		// Only static members are left, and none has rejoined. Keep waiting until they rejoin or their sessions expire.
		s.completeJoinAt(g, out.Now+max(g.rebalanceTimeoutMillis(), 1))
		return
	}
	g.generation++
	if len(g.members) == 0 {
		g.protocol = nil
		s.updateSubscribedTopics(g)
		g.transition(empty, out.Wall)
		s.log.Debug("group is empty", "group", g.id, "generation", g.generation)
		record := groupRecord(g.id, groupMetadata{protocolType: g.protocolType, generation: g.generation, leader: g.leader,
			stateSinceWall: g.stateSinceWall})
		s.writeGroup(out, g, record, nil, func(_ *coord.Output, err error) {
			if err != nil {
				// The write only records that the group is empty. If it is lost, a new coordinator loads the old members and
				// removes them when their sessions expire.
				s.log.Warn("failed to write the metadata of an empty group to __consumer_offsets", "group", g.id, "error", err)
			}
		})
		return
	}
	selected, _ := selectProtocol(g.members)
	g.protocol = &selected
	s.updateSubscribedTopics(g)
	g.transition(completingRebalance, out.Wall)
	s.log.Debug("group stabilized with a new generation",
		"group", g.id, "generation", g.generation, "members", len(g.members),
		"protocol", selected)
	for _, m := range g.members {
		if j := g.takeDelayedJoin(m); j != nil {
			j.reply(out, s.generationResponse(g, m))
		}
		m.isNew = false
		s.startSession(out, g, m, int64(m.sessionTimeoutMillis))
		g.setSyncPending(m, true)
	}
	s.awaitSync(out, g)
}
