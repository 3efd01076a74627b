package groupcoord

import (
	"math"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Join handles a JoinGroup. It responds immediately or when the join phase ends; see rebalance.go.
func (s *Shard) Join(out *coord.Output, c Caller, r *kmsg.JoinGroupRequest, done func(*kmsg.JoinGroupResponse)) {
	j := newJoinContext(c, r, done)
	if invalid := j.validate(s.cfg.Limits); invalid != nil {
		j.response.fail(out, j.memberID, invalid)
		return
	}
	if handled := s.joinModern(out, r.Group, j); handled {
		return
	}

	// Only a client without a member ID may create a group (rule CGRP-02 in kafka-rules.md).
	hasMemberID := j.memberID != ""
	if hasMemberID && s.groups[r.Group] == nil {
		j.response.fail(out, j.memberID, kerr.UnknownMemberID)
		return
	}
	g := s.getOrCreateGroup(r.Group, out)
	if g == nil { // the shard is full
		j.response.fail(out, "", kerr.GroupMaxSizeReached)
		return
	}

	switch {
	case !s.canAccept(g, j):
		s.rejectFromFullGroup(out, g, j)
	case hasMemberID:
		s.joinKnown(out, g, j)
	default:
		s.joinNew(out, g, j)
	}
}

// maxIDPrefix is the maximum length of a client ID or instance ID. A member ID consists of that ID, "-" and a UUID, and
// must fit into a string field of the group's metadata record.
const maxIDPrefix = math.MaxInt16 - 37

// joinContext holds the state of a JoinGroup request while it is being processed.
type joinContext struct {
	caller                 Caller
	response               *delayedJoin
	memberID               string  // "" if the client has none yet
	instanceID             *string // nil unless the member is static
	protocolType           string
	protocols              []protocol
	rebalanceTimeoutMillis int32
	sessionTimeoutMillis   int32
	reason                 string // why the client joins; only logged
}

func newJoinContext(c Caller, r *kmsg.JoinGroupRequest, done func(*kmsg.JoinGroupResponse)) *joinContext {
	j := &joinContext{
		caller:                 c,
		response:               &delayedJoin{version: r.Version, done: done},
		memberID:               r.MemberID,
		instanceID:             r.InstanceID,
		protocolType:           r.ProtocolType,
		protocols:              protocolsOf(r),
		rebalanceTimeoutMillis: r.RebalanceTimeoutMillis,
		sessionTimeoutMillis:   r.SessionTimeoutMillis,
		reason:                 orEmpty(r.Reason),
	}
	if r.Version == 0 { // this version has no rebalance timeout (CGRP-10)
		j.rebalanceTimeoutMillis = r.SessionTimeoutMillis
	}
	return j
}

// validate runs the checks that need no group.
func (j *joinContext) validate(limits Limits) *kerr.Error {
	switch {
	case len(j.protocols) > limits.ProtocolsPerMember, protocolsSize(j.protocols) > limits.MemberBytes:
		return kerr.InvalidRequest
	case j.memberID == "" && max(len(j.caller.ClientID), len(orEmpty(j.instanceID))) > maxIDPrefix:
		return kerr.InvalidRequest
	case hasDuplicateProtocol(j.protocols):
		return kerr.InconsistentGroupProtocol
	}
	return nil
}

func hasDuplicateProtocol(protocols []protocol) bool {
	seen := make(map[string]struct{}, len(protocols))
	for i := range protocols {
		seen[protocols[i].name] = struct{}{}
	}
	return len(seen) < len(protocols)
}

// canAccept reports whether the group has capacity for the client (CGRP-33).
func (s *Shard) canAccept(g *group, j *joinContext) bool {
	if g.state == empty {
		return true
	}
	m := g.byID[j.memberID]
	isMember := m != nil

	if g.state == preparingRebalance {
		// Only members that have rejoined count. If the size limit was lowered, those that rejoin last are rejected.
		if isMember && m.join != nil {
			return true // already counted in numJoining
		}
		if g.numJoining >= s.maxSize() {
			return false
		}
		return isMember || s.withinLimits(g, j)
	}

	if isMember {
		return true
	}
	return len(g.members) < s.maxSize() && s.withinLimits(g, j)
}

// withinLimits reports whether Config.Limits allow the group another member. Unlike group.max.size, they always count
// all members.
func (s *Shard) withinLimits(g *group, j *joinContext) bool {
	limits := s.cfg.Limits
	return len(g.members) < limits.MembersPerGroup && g.bytes+protocolsSize(j.protocols) <= limits.GroupBytes
}

// rejectFromFullGroup responds with GROUP_MAX_SIZE_REACHED. It also removes the client's member ID, which the join
// phase would otherwise wait for.
func (s *Shard) rejectFromFullGroup(out *coord.Output, g *group, j *joinContext) {
	if m := g.byID[j.memberID]; m != nil {
		s.removeMember(out, g, m, "member was removed from a full group")
	} else {
		s.removePending(g, j.memberID)
	}
	j.response.fail(out, "", kerr.GroupMaxSizeReached)
}

// joinNew handles a JoinGroup request from a client that has no member ID yet.
func (s *Shard) joinNew(out *coord.Output, g *group, j *joinContext) {
	if !g.supports(j.protocolType, j.protocols) {
		j.response.fail(out, "", kerr.InconsistentGroupProtocol)
		return
	}

	if j.instanceID != nil {
		memberID := *j.instanceID + "-" + s.newID()
		if old := g.static[*j.instanceID]; old != nil {
			s.replaceStatic(out, g, old, memberID, j)
			return
		}
		s.addMember(out, g, memberID, j)
		return
	}

	memberID := j.caller.ClientID + "-" + s.newID()
	if j.response.version < joinWithKnownID {
		s.addMember(out, g, memberID, j) // see rule CGRP-04 in kafka-rules.md
		return
	}
	s.issueMemberID(out, g, memberID, j)
}

// joinWithKnownID is the first version of JoinGroup in which a client must get its member ID before it joins.
const joinWithKnownID = 4

// issueMemberID responds with MEMBER_ID_REQUIRED and a pending member ID, which is valid for one session timeout
// (CGRP-03). The client becomes a member only when it joins with this ID (KIP-394). A client that never receives the
// response therefore doesn't leave a stale member behind.
func (s *Shard) issueMemberID(out *coord.Output, g *group, memberID string, j *joinContext) {
	if len(g.pending) >= s.cfg.Limits.PendingMembersPerGroup {
		j.response.fail(out, "", kerr.GroupMaxSizeReached)
		return
	}

	expiry := coord.NewTimer(func(out *coord.Output) {
		s.log.Debug("pending member did not rejoin with its member ID in time", "group", g.id, "member", memberID)
		delete(g.pending, memberID)
		s.maybeCompleteJoinAfterRemoval(out, g)
	})
	g.pending[memberID] = expiry
	s.timers.Set(expiry, out.Now+int64(j.sessionTimeoutMillis))

	s.extendShortDelay(out, g)
	j.response.fail(out, memberID, kerr.MemberIDRequired)
}

// joinKnown handles a JoinGroup request from a client that has a member ID: a pending one, or that of a member.
func (s *Shard) joinKnown(out *coord.Output, g *group, j *joinContext) {
	if !g.supports(j.protocolType, j.protocols) {
		j.response.fail(out, j.memberID, kerr.InconsistentGroupProtocol)
		return
	}

	if _, isPending := g.pending[j.memberID]; isPending {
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

	switch {
	case g.state == preparingRebalance:
		s.rejoin(out, g, m, j, "member rejoined")
	case g.state == stable && g.leader == m.id:
		// The leader may be rejoining because metadata that affects the assignment, such as partition counts, has changed. A
		// rebalance is therefore needed even if its protocols are the same (CGRP-16).
		s.rejoin(out, g, m, j, "group leader rejoined")
	case !m.matches(j.protocols):
		s.rejoin(out, g, m, j, "member metadata changed")
	default:
		// Nothing has changed. The member may have missed the response to its earlier request, so send it again (CGRP-16,
		// CGRP-17).
		j.response.reply(out, g.generationResponse(m))
	}
}

// rejoin delays a member's JoinGroup request until the end of the join phase, which it starts if necessary.
func (s *Shard) rejoin(out *coord.Output, g *group, m *member, j *joinContext, reason string) {
	g.update(m, j.protocols, j.rebalanceTimeoutMillis, j.sessionTimeoutMillis)
	g.delayJoin(out, m, j.response)
	s.rebalance(out, g, modern.Cause{Reason: reason, Member: m.id, ClientReason: j.reason})
}

// addMember is like rejoin, for a client that isn't a member yet.
func (s *Shard) addMember(out *coord.Output, g *group, memberID string, j *joinContext) {
	s.removePending(g, memberID)
	m := &member{
		id:                     memberID,
		instanceID:             j.instanceID,
		clientID:               j.caller.ClientID,
		clientHost:             j.caller.ClientHost,
		protocols:              j.protocols,
		rebalanceTimeoutMillis: j.rebalanceTimeoutMillis,
		sessionTimeoutMillis:   j.sessionTimeoutMillis,
		isNew:                  true,
		join:                   j.response,
	}
	g.add(m, j.protocolType)
	if g.inInitialDelay() {
		g.newMemberAdded = true
	}

	// A new member can't send heartbeats until it has received its first JoinGroup response. If its client dies before
	// that, newMemberJoinTimeoutMillis removes the member (CGRP-24).
	s.setSessionTimer(out, g, m, newMemberJoinTimeoutMillis)

	s.rebalance(out, g, modern.Cause{Reason: modern.MemberJoined, Member: memberID, ClientReason: j.reason})
	s.extendShortDelay(out, g)
}

// generationResponse returns the JoinGroup response for the current generation. Only the leader receives the member
// list, from which it computes the assignment (CGRP-14).
func (g *group) generationResponse(m *member) *kmsg.JoinGroupResponse {
	resp := joinResponse(m.id)
	resp.Generation = g.generation
	resp.LeaderID = g.leader
	resp.ProtocolType = g.protocolTypeOrNil()
	resp.Protocol = g.protocol
	if g.leader == m.id && g.state != stable {
		resp.Members = g.membersForLeader()
	}
	return resp
}

// membersForLeader lists the members, each with its metadata for the selected protocol.
func (g *group) membersForLeader() []kmsg.JoinGroupResponseMember {
	members := make([]kmsg.JoinGroupResponseMember, 0, len(g.members))
	for _, m := range g.members {
		entry := kmsg.NewJoinGroupResponseMember()
		entry.MemberID, entry.InstanceID = m.id, m.instanceID
		entry.ProtocolMetadata = m.metadataOrEmpty(g.protocol)
		members = append(members, entry)
	}
	return members
}
