package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// heartbeat handles a Heartbeat and renews the member's session (rule CGRP-22 in kafka-rules.md). It writes nothing.
func (s *Shard) heartbeat(out *coord.Output, r *kmsg.HeartbeatRequest) *kerr.Error {
	if g := s.consumerGroup(r.Group); g != nil {
		return g.HeartbeatClassic(out, r)
	}

	g := s.groups[r.Group]
	if g == nil {
		return kerr.UnknownMemberID
	}
	m, invalid := g.validate(r.MemberID, r.InstanceID)
	if invalid != nil {
		return invalid
	}
	if r.Generation != g.generation {
		return kerr.IllegalGeneration
	}

	s.renewSession(out, g, m)
	if g.state == preparingRebalance {
		return kerr.RebalanceInProgress // this is how a member learns that it must rejoin
	}
	return nil
}

// renewSession starts or restarts a member's session timeout.
func (s *Shard) renewSession(out *coord.Output, g *group, m *member) {
	s.setSessionTimer(out, g, m, int64(m.sessionTimeoutMillis))
}

// setSessionTimer calls onSessionTimeout after timeoutMillis, unless the timer is set again before that.
func (s *Shard) setSessionTimer(out *coord.Output, g *group, m *member, timeoutMillis int64) {
	if m.session == nil {
		m.session = coord.NewTimer(func(out *coord.Output) { s.onSessionTimeout(out, g, m) })
	}
	s.timers.Set(m.session, out.Now+timeoutMillis)
}

// onSessionTimeout removes a member whose session has expired.
func (s *Shard) onSessionTimeout(out *coord.Output, g *group, m *member) {
	if g.byID[m.id] != m {
		return
	}
	// A member sends no heartbeats while it waits for a response, so it keeps its session. The timer is restarted with
	// that response (CGRP-23). For a new member, the timer instead limits that very wait (CGRP-24).
	if m.hasDelayedRequest() && !m.isNew {
		return
	}

	s.log.Info("removing group member because its session timeout expired",
		"group", g.id, "member", m.id, "generation", g.generation)
	joinPhaseWasOver := g.in(stable, completingRebalance)
	s.removeMember(out, g, m, modern.SessionExpired)

	out.Due.MembersExpired++
	if joinPhaseWasOver && g.state == preparingRebalance {
		out.Due.Rebalances++
	}
}
