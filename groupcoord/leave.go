package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Leave handles a LeaveGroup request. The response identifies each member by the ID that the request used, because
// admin clients match results by that ID (rules CGRP-26, CGRP-27 in kafka-rules.md).
func (s *Shard) Leave(out *coord.Output, r *kmsg.LeaveGroupRequest, done func(*kmsg.LeaveGroupResponse)) {
	// Before version 3, a request has one member, and the response's error code is that member's.
	singleMember := r.Version < 3
	leaving := r.Members
	if singleMember {
		leaving = []kmsg.LeaveGroupRequestMember{{MemberID: r.MemberID}}
	}

	reply := func(out *coord.Output, results []kmsg.LeaveGroupResponseMember, code int16) {
		resp := kmsg.NewPtrLeaveGroupResponse()
		resp.Version = r.Version
		switch {
		case code != 0:
			resp.ErrorCode = code
		case singleMember:
			resp.ErrorCode = results[0].ErrorCode
		default:
			resp.Members = results
		}
		out.Reply(func() { done(resp) })
	}

	if g := s.consumerGroup(r.Group); g != nil {
		g.LeaveClassic(out, leaving, reply)
		return
	}
	reply(out, s.leaveClassicGroup(out, r.Group, leaving), 0)
}

// leaveClassicGroup removes members, and then makes the others rebalance once for all of them.
func (s *Shard) leaveClassicGroup(out *coord.Output, groupID string,
	leaving []kmsg.LeaveGroupRequestMember) []kmsg.LeaveGroupResponseMember {
	g := s.groups[groupID]
	results := make([]kmsg.LeaveGroupResponseMember, 0, len(leaving))
	anyLeft, cause := false, modern.Cause{Reason: modern.MembersLeft}
	for _, l := range leaving {
		result := kmsg.NewLeaveGroupResponseMember()
		result.MemberID, result.InstanceID = l.MemberID, l.InstanceID
		result.ErrorCode = errorCode(s.leave(out, g, l))
		results = append(results, result)
		if result.ErrorCode == 0 {
			anyLeft = true
			cause.Member, cause.ClientReason = l.MemberID, orEmpty(l.Reason)
		}
	}

	if anyLeft && g.state != empty { // an empty group has lost only pending member IDs
		s.rebalance(out, g, cause)
	}
	return results
}

// leave removes one member or pending member ID. g is nil if the group doesn't exist.
func (s *Shard) leave(out *coord.Output, g *group, l kmsg.LeaveGroupRequestMember) *kerr.Error {
	if g == nil {
		return kerr.UnknownMemberID
	}
	if l.MemberID != "" && s.removePending(g, l.MemberID) {
		return nil
	}

	m, invalid := g.leavingMember(l)
	if invalid != nil {
		return invalid
	}
	s.log.Debug("member left the group", "group", g.id, "member", m.id, "client_reason", orEmpty(l.Reason))
	s.detachMember(out, g, m, modern.Departure{ClientReason: orEmpty(l.Reason)})
	return nil
}

// leavingMember returns the member that an entry of a LeaveGroup request identifies. The instance ID alone is enough
// for a static member (CGRP-27).
func (g *group) leavingMember(l kmsg.LeaveGroupRequestMember) (*member, *kerr.Error) {
	if l.MemberID != "" {
		return g.validate(l.MemberID, l.InstanceID)
	}
	if l.InstanceID == nil || g.static[*l.InstanceID] == nil {
		return nil, kerr.UnknownMemberID
	}
	return g.static[*l.InstanceID], nil
}

// removeMember removes a member, and makes the others rebalance.
func (s *Shard) removeMember(out *coord.Output, g *group, m *member, reason string) {
	s.detachMember(out, g, m, modern.Departure{RemovedFor: reason})
	if g.in(stable, completingRebalance) {
		s.prepareRebalance(out, g, modern.Cause{Reason: reason, Member: m.id})
		return
	}
	s.maybeCompleteJoinAfterRemoval(out, g) // the join phase may have been waiting only for this member
}

// detachMember removes a member and fails its delayed requests. The caller starts or continues the rebalance. Only
// the reasons of the Departure need to be set.
func (s *Shard) detachMember(out *coord.Output, g *group, m *member, d modern.Departure) {
	d.Group, d.Member, d.ClientID = g.id, m.id, m.clientID
	d.Report(out, &s.host)

	s.timers.Cancel(m.session)
	g.failDelayed(out, m, "", kerr.UnknownMemberID)
	g.remove(m)
}

// removePending removes a pending member ID. It returns false if there was no such ID.
func (s *Shard) removePending(g *group, memberID string) bool {
	t, ok := g.pending[memberID]
	if ok {
		s.timers.Cancel(t)
		delete(g.pending, memberID)
	}
	return ok
}
