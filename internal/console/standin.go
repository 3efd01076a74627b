package console

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// returnTime is how long to wait for evicted members. By default, clients send a heartbeat every 3 seconds.
	returnTime = 10 * time.Second
	// standInBeat is the stand-in's heartbeat interval, which determines how soon it notices that a member has
	// rejoined.
	standInBeat = 50 * time.Millisecond
)

// cooperative reports whether the members of a group keep their partitions while they rejoin.
func (g *group) cooperative() bool {
	return g.Type == classicGroup && len(g.Members) > 0 && strings.Contains(g.Assignor, "cooperative")
}

// standIn is the console as a member of a cooperative group whose members it has evicted.
//
// Such a member may rejoin as if it still had its partitions. If it gets them again, it never fetches the offsets, and
// commits its own position over them; franz-go does that when a commit learns of the eviction before a heartbeat. So
// the stand-in leads the group and assigns nothing, until all have released their partitions.
type standIn struct {
	*call
	group *group
	id    string
	// generation is the last one that it led; noGeneration before the first.
	generation int32
}

// commitAsStandIn is commitOffsets for a cooperative group. absent counts the members that may still have partitions.
func (c *call) commitAsStandIn(g *group, moves []move) (code int16, absent int, err error) {
	s := &standIn{call: c, group: g, generation: noGeneration}
	absent = s.takePartitions()
	if s.generation == noGeneration { // the group's settings reject the stand-in
		s.leaveGroup()
		code, err = c.commitOffsets(g, "", noGeneration, moves)
		return code, absent, err
	}
	defer s.leaveGroup()
	code, err = c.commitOffsets(g, s.id, s.generation, moves)
	return code, absent, err
}

// takePartitions leads the group until all members have rejoined without partitions, or for returnTime. It returns how
// many have not.
func (s *standIn) takePartitions() (absent int) {
	wait, cancel := context.WithTimeout(s.ctx, returnTime)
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

// lead creates a generation in which no member has a partition, and returns its members.
func (s *standIn) lead(wait context.Context) ([]kmsg.JoinGroupResponseMember, error) {
	subscription, nothing := kmsg.ConsumerMemberMetadata{Version: 1}, kmsg.ConsumerMemberAssignment{Version: 1}
	millis := int32(returnTime.Milliseconds())
	for wait.Err() == nil {
		joined, err := ask[*kmsg.JoinGroupResponse](wait, s.kafka, s.group.Node, 9, &kmsg.JoinGroupRequest{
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
			return nil, refusal(joined.ErrorCode, nil)
		case joined.LeaderID != s.id: // a member rejoined first
			if err := s.evict(s.group, []*member{{ID: joined.LeaderID}}); err != nil {
				return nil, err
			}
			continue
		}
		req := &kmsg.SyncGroupRequest{Group: s.group.Name, MemberID: s.id, Generation: joined.Generation}
		for _, m := range joined.Members {
			req.GroupAssignment = append(req.GroupAssignment,
				kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: nothing.AppendTo(nil)})
		}
		synced, err := ask[*kmsg.SyncGroupResponse](s.ctx, s.kafka, s.group.Node, 4, req)
		if err != nil {
			return nil, err
		}
		s.generation = joined.Generation
		if synced.ErrorCode != kerr.RebalanceInProgress.Code {
			return joined.Members, refusal(synced.ErrorCode, nil)
		}
	}
	return nil, wait.Err()
}

// awaitRebalance returns when a heartbeat fails or wait is done.
func (s *standIn) awaitRebalance(wait context.Context) {
	for {
		select {
		case <-wait.Done():
			return
		case <-time.After(standInBeat):
		}
		resp, err := ask[*kmsg.HeartbeatResponse](wait, s.kafka, s.group.Node, 4,
			&kmsg.HeartbeatRequest{Group: s.group.Name, MemberID: s.id, Generation: s.generation})
		if err != nil || resp.ErrorCode != 0 {
			return
		}
	}
}

// leaveGroup leaves the group, even if the browser has disconnected. If that fails, the stand-in's session times out.
func (s *standIn) leaveGroup() {
	_, _ = s.leave(s.Context(), s.group, &member{ID: s.id})
}
