package groupcoord

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Leave handles a LeaveGroup request. The response identifies each member by the ID that the request used, because
// admin clients match results by that ID (CGRP-26, CGRP-27).
func (s *Shard) Leave(out *coord.Output, r *kmsg.LeaveGroupRequest, done func(*kmsg.LeaveGroupResponse)) {
	resp := kmsg.NewPtrLeaveGroupResponse()
	resp.Version = r.Version
	reply := func(out *coord.Output, results []kmsg.LeaveGroupResponseMember, code int16) {
		switch {
		case code != 0:
			resp.ErrorCode = code
		case r.Version < 3:
			resp.ErrorCode = results[0].ErrorCode
		default:
			resp.Members = results
		}
		out.Reply(func() { done(resp) })
	}
	leaving := r.Members
	if r.Version < 3 {
		leaving = []kmsg.LeaveGroupRequestMember{{MemberID: r.MemberID}}
	}
	if g := s.consumerGroup(r.Group); g != nil {
		g.LeaveClassic(out, leaving, func(out *coord.Output, results []kmsg.LeaveGroupResponseMember, code int16) {
			reply(out, results, code)
		})
		return
	}
	reply(out, s.leaveClassicGroup(out, r.Group, leaving), 0)
}

func (s *Shard) leaveClassicGroup(out *coord.Output, id string,
	leaving []kmsg.LeaveGroupRequestMember) []kmsg.LeaveGroupResponseMember {
	results := make([]kmsg.LeaveGroupResponseMember, 0, len(leaving))
	g := s.groups[id]
	left := 0
	for _, l := range leaving {
		a := kmsg.NewLeaveGroupResponseMember()
		a.MemberID, a.InstanceID = l.MemberID, l.InstanceID
		if err := s.leave(out, g, l); err != nil {
			a.ErrorCode = err.Code
		} else {
			left++
		}
		results = append(results, a)
	}
	if left == 0 {
		return results
	}
	switch g.state {
	case stable, completingRebalance:
		s.rebalance(out, g, "members left")
	case preparingRebalance:
		s.maybeCompleteJoin(out, g)
	default:
	}
	return results
}

func (s *Shard) leave(out *coord.Output, g *group, l kmsg.LeaveGroupRequestMember) *kerr.Error {
	if g == nil {
		return kerr.UnknownMemberID
	}
	var m *member
	switch {
	case l.MemberID == "" && l.InstanceID == nil:
		return kerr.UnknownMemberID
	case l.MemberID == "":
		m = g.static[*l.InstanceID]
		if m == nil {
			return kerr.UnknownMemberID
		}
	case s.removePending(g, l.MemberID):
		return nil
	default:
		var invalid *kerr.Error
		if m, invalid = g.validate(l.MemberID, l.InstanceID); invalid != nil {
			return invalid
		}
	}
	s.log.Debug("member left the group", "group", g.id, "member", m.id, "client_reason", orEmpty(l.Reason))
	s.detachMember(out, g, m)
	return nil
}

// removeMember removes a member and triggers a rebalance.
func (s *Shard) removeMember(out *coord.Output, g *group, m *member) {
	s.detachMember(out, g, m)
	switch g.state {
	case stable, completingRebalance:
		s.rebalance(out, g, "member was removed", "member", m.id)
	case preparingRebalance:
		s.maybeCompleteAfterLeave(out, g)
	default:
	}
}

// detachMember removes a member and fails its delayed requests.
func (s *Shard) detachMember(out *coord.Output, g *group, m *member) {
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
