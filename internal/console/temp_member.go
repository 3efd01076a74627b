package console

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// rejoinTimeout is how long to wait for evicted members to rejoin. By default, clients send a heartbeat every 3
	// seconds.
	rejoinTimeout = 10 * time.Second
	// tempMemberHeartbeat is the temporary member's heartbeat interval, which determines how soon it notices that a member
	// has rejoined.
	tempMemberHeartbeat = 50 * time.Millisecond
)

// cooperative reports whether a classic group uses cooperative rebalancing, in which members keep their partitions
// while they rejoin.
func (g *group) cooperative() bool {
	return g.Type == groups.Classic && len(g.Members) > 0 && strings.Contains(g.Assignor, "cooperative")
}

// tempMember is a temporary member with which the console joins a cooperative group after evicting its members.
//
// An evicted member may rejoin as if it still owned its partitions. If it gets the same partitions again, it never
// fetches the new committed offsets, and its next commit overwrites them with its old position. A franz-go consumer
// behaves this way if it learns of its eviction from a commit response rather than from a heartbeat. The temporary
// member therefore becomes the group leader, and assigns no partitions until all members have revoked their partitions.
type tempMember struct {
	*call
	group *group
	id    string
	// generation is the last generation in which this member was the group leader, or noGeneration if it hasn't been the
	// leader yet.
	generation int32
}

// commitAsTempMember is like commitOffsets, for a cooperative group. absent is the number of evicted members that
// didn't rejoin in time and may therefore still be consuming their partitions.
func (c *call) commitAsTempMember(g *group, moves []move) (code int16, absent int, err error) {
	s := &tempMember{call: c, group: g, generation: noGeneration}
	absent = s.takePartitions()
	// If the temporary member could not join, for example because the group's configs don't allow it, commit as a
	// non-member.
	if s.generation == noGeneration {
		s.leaveGroup()
		code, err = c.commitOffsets(g, "", noGeneration, moves)
		return code, absent, err
	}
	defer s.leaveGroup()
	code, err = c.commitOffsets(g, s.id, s.generation, moves)
	return code, absent, err
}

// takePartitions acts as the group leader until all members have rejoined without partitions, or until rejoinTimeout
// has elapsed. It returns the number of members that have not rejoined.
func (s *tempMember) takePartitions() (absent int) {
	wait, cancel := context.WithTimeout(s.ctx, rejoinTimeout)
	defer cancel()
	for absent = len(s.group.Members); ; s.awaitRebalance(wait) {
		members, err := s.lead(wait)
		if err != nil {
			return absent
		}
		absent = max(len(s.group.Members), len(members)-1)
		for _, m := range members {
			if has := kmsg.NewConsumerMemberMetadata(); m.MemberID != s.id && has.ReadFrom(m.ProtocolMetadata) == nil &&
				!ownsPartitions(has) {
				absent--
			}
		}
		if absent == 0 {
			return 0
		}
	}
}

func ownsPartitions(m kmsg.ConsumerMemberMetadata) bool {
	for _, t := range m.OwnedPartitions {
		if len(t.Partitions) > 0 {
			return true
		}
	}
	return false
}

// lead joins the group as its leader and completes a rebalance that assigns no partitions. It returns the members of
// the new generation.
func (s *tempMember) lead(wait context.Context) ([]kmsg.JoinGroupResponseMember, error) {
	subscription, emptyAssignment := kmsg.ConsumerMemberMetadata{Version: 1}, kmsg.ConsumerMemberAssignment{Version: 1}
	millis := int32(rejoinTimeout.Milliseconds())
	for wait.Err() == nil {
		joined, err := sendRequest[*kmsg.JoinGroupResponse](wait, s.kafka, s.group.Node, 9, &kmsg.JoinGroupRequest{
			Group: s.group.Name, MemberID: s.id, SessionTimeoutMillis: millis, RebalanceTimeoutMillis: millis,
			ProtocolType: "consumer", Reason: new("offsets are being reset from the console"),
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: s.group.Assignor, Metadata: subscription.AppendTo(nil)}}})
		if err != nil {
			return nil, err
		}
		s.id = cmp.Or(joined.MemberID, s.id)
		switch {
		case joined.ErrorCode == kerr.MemberIDRequired.Code:
			continue
		case joined.ErrorCode != 0:
			return nil, brokerError(joined.ErrorCode, nil)
		case joined.LeaderID != s.id:
			// An evicted member rejoined first, and became the group leader.
			if err := s.evict(s.group, []*member{{ID: joined.LeaderID}}); err != nil {
				return nil, err
			}
			continue
		}
		req := &kmsg.SyncGroupRequest{Group: s.group.Name, MemberID: s.id, Generation: joined.Generation}
		for _, m := range joined.Members {
			req.GroupAssignment = append(req.GroupAssignment,
				kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: emptyAssignment.AppendTo(nil)})
		}
		synced, err := sendRequest[*kmsg.SyncGroupResponse](s.ctx, s.kafka, s.group.Node, 4, req)
		if err != nil {
			return nil, err
		}
		s.generation = joined.Generation
		if synced.ErrorCode != kerr.RebalanceInProgress.Code {
			return joined.Members, brokerError(synced.ErrorCode, nil)
		}
	}
	return nil, wait.Err()
}

// awaitRebalance sends heartbeats until one fails, which normally means that a rebalance has started, or until wait is
// done.
func (s *tempMember) awaitRebalance(wait context.Context) {
	for wake.Sleep(wait, tempMemberHeartbeat) {
		resp, err := sendRequest[*kmsg.HeartbeatResponse](wait, s.kafka, s.group.Node, 4,
			&kmsg.HeartbeatRequest{Group: s.group.Name, MemberID: s.id, Generation: s.generation})
		if err != nil || resp.ErrorCode != 0 {
			return
		}
	}
}

// leaveGroup leaves the group, even if the browser has disconnected. If that fails, the temporary member's session
// times out.
func (s *tempMember) leaveGroup() {
	_, _ = s.leave(s.Context(), s.group, &member{ID: s.id})
}
