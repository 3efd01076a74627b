package groupcoord

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// heartbeat handles a Heartbeat and renews the member's session (CGRP-22).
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
		return kerr.RebalanceInProgress
	}
	return nil
}

// renewSession restarts a member's session timeout.
func (s *Shard) renewSession(out *coord.Output, g *group, m *member) {
	s.startSession(out, g, m, int64(m.sessionTimeoutMillis))
}

// startSession (re)starts the member's session timer. The member is removed if the timer isn't restarted within
// timeoutMillis, unless it is an existing member that is waiting for a JoinGroup or SyncGroup response.
func (s *Shard) startSession(out *coord.Output, g *group, m *member, timeoutMillis int64) {
	if m.session == nil {
		m.session = coord.NewTimer(func(out *coord.Output) {
			if g.byID[m.id] != m {
				return
			}
			if !m.isNew && (m.join != nil || m.sync != nil) {
				return // the timer is restarted when the delayed request completes (rule CGRP-23 in kafka-rules.md)
			}
			s.log.Info("removing group member because its session timeout expired", "group", g.id, "member", m.id,
				"generation", g.generation)
			settled := g.in(stable, completingRebalance)
			s.removeMember(out, g, m)
			out.Due.MembersExpired++
			if settled && g.state == preparingRebalance {
				out.Due.Rebalances++
			}
		})
	}
	s.timers.Set(m.session, out.Now+timeoutMillis)
}
