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
