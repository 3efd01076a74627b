package groupcoord

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// replaceStatic replaces a static member's member ID with a new one (CGRP-28), and fences the old ID.
func (s *Shard) replaceStatic(out *coord.Output, g *group, old *member, id string, j *joinContext) {
	m := &member{
		id: id, instanceID: old.instanceID, clientID: old.clientID, clientHost: old.clientHost, protocols: j.protocols,
		assignment:             old.assignment,
		rebalanceTimeoutMillis: j.rebalanceTimeoutMillis, sessionTimeoutMillis: j.sessionTimeoutMillis,
	}
	oldLeader := g.leader
	leader := oldLeader
	if leader == old.id {
		leader = id
	}
	members := make([]*member, len(g.members))
	for i, x := range g.members {
		members[i] = x
		if x == old {
			members[i] = m
		}
	}
	takeOver := func(out *coord.Output) {
		s.replaceMember(out, g, old, m, leader)
		g.delayJoin(out, m, j.response)
	}
	switch g.state {
	case stable:
		selected, _ := selectProtocol(members)
		if g.protocol == nil || selected != *g.protocol {
			takeOver(out)
			s.rebalance(out, g, "static member changed its protocols", "member", id, "client_reason", j.reason)
			return
		}
		// No rebalance is needed (CGRP-29), but the new member ID is persisted so that it survives a coordinator failover.
		record := groupRecord(g.id, groupMetadata{
			protocolType: g.protocolType, protocol: g.protocol, generation: g.generation, leader: leader,
			stateSinceWall: g.stateSinceWall, members: members, assignment: func(m *member) []byte { return m.assignment },
		})
		s.writeGroup(out, g, record, takeOver, func(out *coord.Output, err error) {
			if j.response.responded {
				return // a rebalance has already completed the request
			}
			if m.join == j.response {
				g.takeDelayedJoin(m)
				// Restart the session timer, which may have fired during the write (CGRP-23).
				s.startSession(out, g, m, int64(m.sessionTimeoutMillis))
			}
			resp := joinResponse(id)
			resp.Generation, resp.Protocol, resp.ProtocolType, resp.LeaderID = g.generation, g.protocol, g.protocolTypeOrNil(),
				oldLeader
			switch {
			case err != nil:
				resp.MemberID, resp.ErrorCode = "", responseCode(err)
			// From v9 on, the response can tell the leader to skip computing the assignment (KIP-814).
			case j.response.version >= 9:
				resp.LeaderID = g.leader
				if g.leader == id {
					resp.SkipAssignment, resp.Members = true, g.membersForLeader()
				}
			}
			j.response.reply(out, resp)
		})
	case completingRebalance:
		// The leader may already be assigning partitions to the old member ID, so start a new rebalance (CGRP-30).
		takeOver(out)
		s.prepareRebalance(out, g, "static member rejoined while the group was awaiting its assignment")
	default:
		takeOver(out)
		s.maybeCompleteJoin(out, g)
	}
}

// replaceMember replaces the static member old with m, and fences the old member's delayed requests.
func (s *Shard) replaceMember(out *coord.Output, g *group, old, m *member, leader string) {
	g.failDelayed(out, old, old.id, kerr.FencedInstanceID)
	s.timers.Cancel(old.session)
	g.setSyncPending(old, false)
	g.countProtocols(old, -1)
	g.countProtocols(m, 1)
	for i, x := range g.members {
		if x == old {
			g.members[i] = m
		}
	}
	delete(g.byID, old.id)
	g.byID[m.id], g.static[*m.instanceID], g.leader = m, m, leader
	s.startSession(out, g, m, int64(m.sessionTimeoutMillis))
}
