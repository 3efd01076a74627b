package groupcoord

import (
	"bytes"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sync handles a SyncGroup. It responds immediately or once the leader's assignment is committed (rules CGRP-18 to
// CGRP-20 in kafka-rules.md).
func (s *Shard) sync(out *coord.Output, r *kmsg.SyncGroupRequest, done func(*kmsg.SyncGroupResponse)) {
	delayed := &delayedSync{r.Version, done}
	if g := s.consumerGroup(r.Group); g != nil {
		s.syncConsumerGroup(out, g, r, delayed)
		return
	}
	g := s.groups[r.Group]
	if g == nil || g.state == empty {
		delayed.fail(out, kerr.UnknownMemberID.Code)
		return
	}
	m, invalid := g.validate(r.MemberID, r.InstanceID)
	switch {
	case invalid != nil:
	case r.Generation != g.generation:
		invalid = kerr.IllegalGeneration
	case differs(r.ProtocolType, g.protocolTypeOrNil()), differs(r.Protocol, g.protocol):
		invalid = kerr.InconsistentGroupProtocol
	case g.state == preparingRebalance:
		invalid = kerr.RebalanceInProgress
	}
	if invalid != nil {
		delayed.fail(out, invalid.Code)
		return
	}
	if g.state == stable {
		s.markSynced(g, m)
		s.replyAssignment(out, g, m, delayed)
		return
	}
	if m.sync != nil { // the client has abandoned the earlier request
		m.sync.fail(out, kerr.RebalanceInProgress.Code)
	}
	m.sync = delayed
	s.markSynced(g, m)
	if g.leader == m.id {
		s.assign(out, g, r)
	}
}

func differs(requested, is *string) bool { return requested != nil && is != nil && *requested != *is }

func (s *Shard) replyAssignment(out *coord.Output, g *group, m *member, delayed *delayedSync) {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.ProtocolType, resp.Protocol, resp.MemberAssignment = g.protocolTypeOrNil(), g.protocol, m.assignment
	delayed.reply(out, resp)
}

// assign writes the leader's assignment, and responds to all members once it is committed.
func (s *Shard) assign(out *coord.Output, g *group, r *kmsg.SyncGroupRequest) {
	assignments := make(map[string][]byte, len(r.GroupAssignment))
	for _, a := range r.GroupAssignment {
		if g.byID[a.MemberID] != nil {
			// Clone the assignment, so that the member doesn't keep the whole request in memory.
			assignments[a.MemberID] = bytes.Clone(a.MemberAssignment)
		}
	}
	generation := g.generation
	record := groupRecord(g.id, groupMetadata{
		protocolType: g.protocolType, protocol: g.protocol, generation: generation, leader: g.leader,
		stateSinceWall: g.stateSinceWall, members: g.members, assignment: func(m *member) []byte { return assignments[m.id] },
	})
	s.writeGroup(out, g, record, nil, func(out *coord.Output, err error) {
		if g.state != completingRebalance || g.generation != generation || s.groups[g.id] != g {
			return // the group has changed state or generation
		}
		if err != nil {
			s.log.Warn("failed to write the group assignment to __consumer_offsets; the group will rebalance",
				"group", g.id, "generation", generation, "error", err)
			s.resetAssignments(out, g, responseCode(err))
			s.rebalance(out, g, "failed to write the assignment")
			return
		}
		g.transition(stable, out.Wall)
		for _, m := range g.members {
			g.setAssignment(m, assignments[m.id])
			if p := m.sync; p != nil {
				m.sync = nil
				s.replyAssignment(out, g, m, p)
				s.startSession(out, g, m, int64(m.sessionTimeoutMillis))
			}
		}
	})
}

// resetAssignments clears all assignments, and fails the SyncGroup requests that are waiting for one.
func (s *Shard) resetAssignments(out *coord.Output, g *group, code int16) {
	for _, m := range g.members {
		g.setAssignment(m, nil)
		if p := m.sync; p != nil {
			m.sync = nil
			p.fail(out, code)
			s.startSession(out, g, m, int64(m.sessionTimeoutMillis))
		}
	}
}

// awaitSync removes members that don't send SyncGroup within the rebalance timeout (CGRP-21).
func (s *Shard) awaitSync(out *coord.Output, g *group) {
	s.timers.Cancel(g.syncTimer)
	g.syncTimer = coord.NewTimer(func(out *coord.Output) {
		if !g.in(completingRebalance, stable) || g.numSyncPending == 0 {
			return
		}
		for _, m := range append([]*member(nil), g.members...) {
			if m.syncPending {
				s.timers.Cancel(m.session)
				if j := g.takeDelayedJoin(m); j != nil {
					j.fail(out, "", kerr.UnknownMemberID)
				}
				g.remove(m)
				out.Due.MembersExpired++
			}
		}
		out.Due.Rebalances++
		s.prepareRebalance(out, g, "members did not send SyncGroup in time")
	})
	s.timers.Set(g.syncTimer, out.Now+g.rebalanceTimeoutMillis())
}

func (s *Shard) markSynced(g *group, m *member) {
	g.setSyncPending(m, false)
	if g.numSyncPending == 0 {
		s.timers.Cancel(g.syncTimer)
	}
}

func (s *Shard) stopAwaitingSync(g *group) {
	for _, m := range g.members {
		g.setSyncPending(m, false)
	}
	s.timers.Cancel(g.syncTimer)
}
