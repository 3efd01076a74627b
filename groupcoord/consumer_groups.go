package groupcoord

import (
	"slices"
	"strings"

	"github.com/kbroker/kbroker/groupcoord/consumer"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroupHeartbeat handles a heartbeat of a consumer group member. Subscribed regular expressions are matched
// against the topic names on the caller's goroutine, without holding the shard's lock.
func (s *Service) ConsumerGroupHeartbeat(c Caller, r *kmsg.ConsumerGroupHeartbeatRequest,
	done func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	fail := func(code int16, message string) { done(consumer.ErrorResponse(r.Version, code, message)) }
	if kafkaErr, message := s.validateConsumerHeartbeat(r); kafkaErr != nil {
		fail(kafkaErr.Code, message)
		return
	}

	// The shard either handles the request, or returns the regular expressions that must be matched first. In that case
	// it gets the request a second time, with the matches.
	var matched map[string]*consumer.Matches
	for {
		var unmatched []string
		var wall int64
		s.serve(r.Group, func(code int16) { fail(code, "") }, func(shard *Shard, out *coord.Output, guard coord.Guard) {
			unmatched = shard.consumerHeartbeat(out, c, r, matched, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
				guard.Send(func() { done(resp) }, resp.ErrorCode)
			})
			wall = out.Wall
		})
		if len(unmatched) == 0 {
			return
		}

		var err error
		matched, err = consumer.Match(unmatched, r.SubscribedTopicRegex, s.topics, c.CanDescribe, wall)
		if err != nil {
			fail(kerr.InvalidRegularExpression.Code, err.Error())
			return
		}
	}
}

// validateConsumerHeartbeat runs the checks that need no group state (rules NGRP-01, NGRP-02, NGRP-16 in
// kafka-rules.md).
func (s *Service) validateConsumerHeartbeat(r *kmsg.ConsumerGroupHeartbeatRequest) (
	kafkaErr *kerr.Error, message string) {
	if message := invalidHeartbeatField(r); message != "" {
		return kerr.InvalidRequest, message
	}
	if r.MemberEpoch != modern.JoinEpoch && r.ServerAssignor == nil {
		return nil, ""
	}

	settings := s.topics.GroupSettings(r.Group)
	if !slices.Contains(settings.List(config.Broker, "group.coordinator.rebalance.protocols"), modern.Consumer) {
		return kerr.UnsupportedVersion, "The consumer group protocol is disabled on this broker."
	}
	supported := consumer.Assignors(settings)
	if r.ServerAssignor != nil && !slices.Contains(supported, *r.ServerAssignor) {
		return kerr.UnsupportedAssignor, "ServerAssignor " + *r.ServerAssignor + " is not supported. Supported assignors: " +
			strings.Join(supported, ", ") + "."
	}
	return nil, ""
}

// invalidHeartbeatField returns the error message for the first invalid field of a request, or "" if all are valid.
func invalidHeartbeatField(r *kmsg.ConsumerGroupHeartbeatRequest) string {
	// Only in version 0 does the coordinator generate a member ID, for a client that isn't a member yet.
	needsMemberID := r.Version >= 1 || r.MemberEpoch > 0 || r.MemberEpoch == modern.LeaveEpoch
	if needsMemberID && modern.Blank(r.MemberID) {
		return "MemberId can't be empty."
	}
	message := modern.ValidateHeartbeat(r.Group, r.InstanceID, r.RackID, r.MemberEpoch, r.RebalanceTimeoutMillis)
	if message != "" || r.MemberEpoch != modern.JoinEpoch {
		return message
	}

	if r.Topics == nil || len(r.Topics) > 0 { // null would mean "unchanged"
		return "TopicPartitions must be empty when (re-)joining."
	}
	if r.SubscribedTopicNames == nil && r.SubscribedTopicRegex == nil {
		return "SubscribedTopicNames or SubscribedTopicRegex must be set when (re-)joining."
	}
	return ""
}

// consumerHeartbeat looks up the request's group and passes the request to consumer.Group.Heartbeat, whose result it
// returns. A member that joins creates the group, or converts a classic group that has the same ID.
func (s *Shard) consumerHeartbeat(out *coord.Output, c Caller, r *kmsg.ConsumerGroupHeartbeatRequest,
	matched map[string]*consumer.Matches, done func(*kmsg.ConsumerGroupHeartbeatResponse)) (unmatched []string) {
	if r.MemberID == "" {
		r.MemberID = s.newID() // in version 0, the coordinator generates the member ID
	}
	fail := func(out *coord.Output, code int16, message string) {
		out.Reply(func() { done(consumer.ErrorResponse(r.Version, code, message)) })
	}
	joins := r.MemberEpoch == modern.JoinEpoch

	classic := s.groups[r.Group]
	if joins && classic != nil && !classic.hasNoMembers() {
		// Heartbeat runs in a callback of the upgrade's write, from where it can't return an expression to be matched.
		if pattern := orEmpty(r.SubscribedTopicRegex); pattern != "" && matched == nil {
			return []string{pattern}
		}
		s.upgrade(out, classic, r, fail, func(out *coord.Output, g *consumer.Group) { g.Heartbeat(out, c, r, matched, done) })
		return nil
	}

	g, kafkaErr := s.getOrCreateModern(out, modern.Consumer, r.Group, joins)
	if kafkaErr != nil {
		fail(out, kafkaErr.Code, groupErrorMessage(kafkaErr, modern.Consumer, r.Group))
		return nil
	}
	return g.(*consumer.Group).Heartbeat(out, c, r, matched, done)
}

// ConsumerGroupDescribe describes consumer groups, in the order of the request.
func (s *Service) ConsumerGroupDescribe(_ Caller, r *kmsg.ConsumerGroupDescribeRequest,
	done func(*kmsg.ConsumerGroupDescribeResponse)) {
	resp := kmsg.NewPtrConsumerGroupDescribeResponse()
	resp.Version = r.Version
	resp.Groups = make([]kmsg.ConsumerGroupDescribeResponseGroup, len(r.Groups))
	describeEach(s, r.Groups, resp.Groups, describer[kmsg.ConsumerGroupDescribeResponseGroup]{
		describe: (*Shard).DescribeConsumerGroup,
		code:     func(d *kmsg.ConsumerGroupDescribeResponseGroup) int16 { return d.ErrorCode },
		failed:   consumerDescribeError,
	}, func() { done(resp) })
}

func consumerDescribeError(group string, code int16) kmsg.ConsumerGroupDescribeResponseGroup {
	d := kmsg.NewConsumerGroupDescribeResponseGroup()
	d.Group, d.ErrorCode = group, code
	d.Members = []kmsg.ConsumerGroupDescribeResponseGroupMember{}
	return d
}

// DescribeConsumerGroup describes a consumer group. Groups of other types are reported as not found, so that clients
// fall back to DescribeGroups (NGRP-27).
func (s *Shard) DescribeConsumerGroup(id string) kmsg.ConsumerGroupDescribeResponseGroup {
	if id == "" {
		return consumerDescribeError(id, kerr.InvalidGroupID.Code)
	}
	if g, ok := s.modernGroup(id).(*consumer.Group); ok {
		return g.Describe()
	}
	d := consumerDescribeError(id, kerr.GroupIDNotFound.Code)
	d.ErrorMessage = s.notFoundMessage(id, "consumer")
	return d
}
