package groupcoord

import (
	"math"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Join handles a JoinGroup. It responds immediately or when the join phase ends.
func (s *Shard) Join(out *coord.Output, c Caller, r *kmsg.JoinGroupRequest, done func(*kmsg.JoinGroupResponse)) {
	delayed := &delayedJoin{version: r.Version, done: done}
	protocols := protocolsOf(r)
	switch limits := s.cfg.Limits; {
	case len(protocols) > limits.ProtocolsPerMember, protocolsSize(protocols) > limits.MemberBytes:
		delayed.fail(out, r.MemberID, kerr.InvalidRequest)
		return
	case r.MemberID == "" && max(len(c.ClientID), len(orEmpty(r.InstanceID))) > maxIDPrefix:
		delayed.fail(out, "", kerr.InvalidRequest)
		return
	case hasDuplicateProtocol(protocols):
		delayed.fail(out, r.MemberID, kerr.InconsistentGroupProtocol)
		return
	}
	rebalanceTimeoutMillis := r.RebalanceTimeoutMillis
	if r.Version == 0 {
		rebalanceTimeoutMillis = r.SessionTimeoutMillis // see rule CGRP-10 in kafka-rules.md
	}
	j := &joinContext{
		caller: c, response: delayed, memberID: r.MemberID, instanceID: r.InstanceID, protocolType: r.ProtocolType,
		protocols:              protocols,
		rebalanceTimeoutMillis: rebalanceTimeoutMillis, sessionTimeoutMillis: r.SessionTimeoutMillis,
		reason: orEmpty(r.Reason),
	}

	if s.joinModern(out, r.Group, j) {
		return
	}
	g := s.groups[r.Group]
	if g == nil && j.memberID != "" {
		delayed.fail(out, j.memberID, kerr.UnknownMemberID) // see rule CGRP-02 in kafka-rules.md
		return
	}
	if g == nil {
		if g = s.getOrCreateGroup(r.Group, out); g == nil {
			delayed.fail(out, "", kerr.GroupMaxSizeReached)
			return
		}
	}
	switch {
	case !s.canAccept(g, j):
		if m := g.byID[j.memberID]; m != nil {
			s.removeMember(out, g, m)
		} else {
			s.removePending(g, j.memberID)
		}
		delayed.fail(out, "", kerr.GroupMaxSizeReached)
	case j.memberID == "":
		s.joinNew(out, g, j)
	default:
		s.joinKnown(out, g, j)
	}
}

// maxIDPrefix is the maximum length of a client ID or instance ID. A member ID consists of that ID, "-" and a UUID, and
// must fit into a string field of the group's metadata record.
const maxIDPrefix = math.MaxInt16 - 37

// joinContext holds the state of a JoinGroup request while it is being processed.
type joinContext struct {
	caller                                       Caller
	response                                     *delayedJoin
	memberID                                     string
	instanceID                                   *string
	protocolType                                 string
	protocols                                    []protocol
	rebalanceTimeoutMillis, sessionTimeoutMillis int32
	reason                                       string
}

func hasDuplicateProtocol(protocols []protocol) bool {
	seen := make(map[string]struct{}, len(protocols))
	for i := range protocols {
		seen[protocols[i].name] = struct{}{}
	}
	return len(seen) < len(protocols)
}

// canAccept reports whether the group has capacity for the member (CGRP-33). During a rebalance, only members that have
// rejoined count. If the size limit was lowered, the members that rejoin last are therefore rejected.
func (s *Shard) canAccept(g *group, j *joinContext) bool {
	m := g.byID[j.memberID]
	switch g.state {
	case empty, dead:
		return true
	case preparingRebalance:
		return m != nil && m.join != nil || g.numJoining < s.maxSize() && (m != nil || s.hasCapacity(g, j))
	default:
		return m != nil || len(g.members) < s.maxSize() && s.hasCapacity(g, j)
	}
}

func (s *Shard) hasCapacity(g *group, j *joinContext) bool {
	return len(g.members) < s.cfg.Limits.MembersPerGroup && g.bytes+protocolsSize(j.protocols) <= s.cfg.Limits.GroupBytes
}

// joinNew handles a JoinGroup request from a client that has no member ID yet.
func (s *Shard) joinNew(out *coord.Output, g *group, j *joinContext) {
	if !g.supports(j.protocolType, j.protocols) {
		j.response.fail(out, "", kerr.InconsistentGroupProtocol)
		return
	}
	if j.instanceID != nil {
		id := *j.instanceID + "-" + s.newID()
		if holder := g.static[*j.instanceID]; holder != nil {
			s.replaceStatic(out, g, holder, id, j)
			return
		}
		s.addMember(out, g, id, j)
		return
	}
	id := j.caller.ClientID + "-" + s.newID()
	if j.response.version < 4 {
		s.addMember(out, g, id, j) // see rule CGRP-04 in kafka-rules.md
		return
	}
	// As in Kafka, the client becomes a member only when it rejoins with this ID (KIP-394). A client that never receives
	// the response therefore doesn't leave a stale member behind.
	if len(g.pending) >= s.cfg.Limits.PendingMembersPerGroup {
		j.response.fail(out, "", kerr.GroupMaxSizeReached)
		return
	}
	t := coord.NewTimer(func(out *coord.Output) {
		s.log.Debug("pending member did not rejoin with its member ID in time", "group", g.id, "member", id)
		delete(g.pending, id)
		s.maybeCompleteAfterLeave(out, g)
	})
	g.pending[id] = t
	s.timers.Set(t, out.Now+int64(j.sessionTimeoutMillis))
	s.extendInitialDelay(out, g)
	j.response.fail(out, id, kerr.MemberIDRequired)
}

// joinKnown handles a JoinGroup request from a client that has a member ID.
func (s *Shard) joinKnown(out *coord.Output, g *group, j *joinContext) {
	if !g.supports(j.protocolType, j.protocols) {
		j.response.fail(out, j.memberID, kerr.InconsistentGroupProtocol)
		return
	}
	if _, pending := g.pending[j.memberID]; pending {
		if j.instanceID != nil { // pending member IDs are never issued to static members
			j.response.fail(out, j.memberID, kerr.InvalidRequest)
			return
		}
		s.addMember(out, g, j.memberID, j)
		return
	}
	m, invalid := g.validate(j.memberID, j.instanceID)
	if invalid != nil {
		j.response.fail(out, j.memberID, invalid)
		return
	}
	switch g.state {
	case preparingRebalance:
		s.rejoin(out, g, m, j, "member rejoined")
	case completingRebalance:
		if !m.matches(j.protocols) {
			s.rejoin(out, g, m, j, "member metadata changed")
			return
		}
		// The member must have missed the response to its earlier JoinGroup request, so send it again (CGRP-17).
		j.response.reply(out, s.generationResponse(g, m))
	case stable:
		switch {
		case g.leader == m.id:
			// The leader may be rejoining because metadata that affects the assignment, such as partition counts, has changed. A
			// rebalance is therefore needed even if its protocols are the same (CGRP-16).
			s.rejoin(out, g, m, j, "group leader rejoined")
		case !m.matches(j.protocols):
			s.rejoin(out, g, m, j, "member metadata changed")
		default:
			j.response.reply(out, s.generationResponse(g, m))
		}
	default:
		j.response.fail(out, m.id, kerr.UnknownMemberID)
	}
}

// generationResponse returns the JoinGroup response for the current generation. Only the leader receives the member
// list (CGRP-14).
func (s *Shard) generationResponse(g *group, m *member) *kmsg.JoinGroupResponse {
	resp := joinResponse(m.id)
	resp.Generation, resp.LeaderID = g.generation, g.leader
	resp.Protocol, resp.ProtocolType = g.protocol, g.protocolTypeOrNil()
	if g.leader == m.id && g.state != stable {
		resp.Members = g.membersForLeader()
	}
	return resp
}

func (g *group) membersForLeader() []kmsg.JoinGroupResponseMember {
	members := make([]kmsg.JoinGroupResponseMember, 0, len(g.members))
	for _, m := range g.members {
		w := kmsg.NewJoinGroupResponseMember()
		w.MemberID, w.InstanceID, w.ProtocolMetadata = m.id, m.instanceID, []byte{}
		if g.protocol != nil {
			if metadata := m.metadata(*g.protocol); metadata != nil {
				w.ProtocolMetadata = metadata
			}
		}
		members = append(members, w)
	}
	return members
}

func (s *Shard) rejoin(out *coord.Output, g *group, m *member, j *joinContext, reason string) {
	g.update(m, j.protocols, j.rebalanceTimeoutMillis, j.sessionTimeoutMillis)
	g.delayJoin(out, m, j.response)
	s.rebalance(out, g, reason, "member", m.id, "client_reason", j.reason)
}

func (s *Shard) addMember(out *coord.Output, g *group, id string, j *joinContext) {
	s.removePending(g, id)
	m := &member{
		id: id, instanceID: j.instanceID, clientID: j.caller.ClientID, clientHost: j.caller.ClientHost,
		protocols:              j.protocols,
		rebalanceTimeoutMillis: j.rebalanceTimeoutMillis, sessionTimeoutMillis: j.sessionTimeoutMillis, isNew: true,
		join: j.response,
	}
	if g.state == preparingRebalance && g.previous == empty {
		g.newMemberAdded = true
	}
	g.add(m, j.protocolType)
	// A new member can't send heartbeats until it has received its first JoinGroup response. If its client dies before
	// that, newMemberJoinTimeoutMillis removes the member (CGRP-24).
	s.startSession(out, g, m, newMemberJoinTimeoutMillis)
	s.rebalance(out, g, "new member joined", "member", id, "client_reason", j.reason)
	s.extendInitialDelay(out, g)
}
