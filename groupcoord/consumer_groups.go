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
	var matched map[string]*consumer.Matches
	for {
		var unmatched []string
		var wall int64
		err := s.runtime.Do(s.PartitionFor(r.Group), func(m *Shard, out *coord.Output) {
			unmatched, wall = m.consumerHeartbeat(out, c, r, matched, done), out.Wall
		})
		if err != nil {
			fail(responseCode(err), "")
			return
		}
		if len(unmatched) == 0 {
			return
		}
		if matched, err = consumer.Match(unmatched, r.SubscribedTopicRegex, s.topics, c.CanDescribe, wall); err != nil {
			fail(kerr.InvalidRegularExpression.Code, err.Error())
			return
		}
	}
}

// validateConsumerHeartbeat runs the checks that need no group state (rules NGRP-01, NGRP-02, NGRP-16 in
// kafka-rules.md).
func (s *Service) validateConsumerHeartbeat(r *kmsg.ConsumerGroupHeartbeatRequest) (
	kafkaErr *kerr.Error, message string) {
	message = modern.ValidateHeartbeat(r.Group, r.InstanceID, r.RackID, r.MemberEpoch, r.RebalanceTimeoutMillis)
	switch {
	case modern.Blank(r.MemberID) && (r.Version >= 1 || r.MemberEpoch > 0 || r.MemberEpoch == modern.LeaveEpoch):
		message = "MemberId can't be empty."
	case message != "", r.MemberEpoch != modern.JoinEpoch:
	case r.Topics == nil || len(r.Topics) > 0:
		message = "TopicPartitions must be empty when (re-)joining."
	case r.SubscribedTopicNames == nil && r.SubscribedTopicRegex == nil:
		message = "SubscribedTopicNames or SubscribedTopicRegex must be set when (re-)joining."
	}
	if message != "" {
		return kerr.InvalidRequest, message
	}
	if r.MemberEpoch == 0 || r.ServerAssignor != nil {
		settings := s.topics.GroupSettings(r.Group)
		if !slices.Contains(settings.List(config.Broker, "group.coordinator.rebalance.protocols"), modern.Consumer) {
			return kerr.UnsupportedVersion, "The consumer group protocol is disabled on this broker."
		}
		if served := consumer.Assignors(settings); r.ServerAssignor != nil && !slices.Contains(served, *r.ServerAssignor) {
			return kerr.UnsupportedAssignor, "ServerAssignor " + *r.ServerAssignor + " is not supported. Supported assignors: " +
				strings.Join(served, ", ") + "."
		}
	}
	return nil, ""
}

// consumerHeartbeat looks up the request's group and passes the request to consumer.Group.Heartbeat.
func (s *Shard) consumerHeartbeat(out *coord.Output, c Caller, r *kmsg.ConsumerGroupHeartbeatRequest,
	matched map[string]*consumer.Matches, done func(*kmsg.ConsumerGroupHeartbeatResponse)) (unmatched []string) {
	if r.MemberID == "" {
		r.MemberID = s.newID() // in version 0, the coordinator generates the member ID
	}
	fail := func(out *coord.Output, code int16, message string) {
		out.Reply(func() { done(consumer.ErrorResponse(r.Version, code, message)) })
	}
	if g := s.groups[r.Group]; r.MemberEpoch == 0 && g != nil && !g.hasNoMembers() {
		if p := r.SubscribedTopicRegex; p != nil && *p != "" && matched == nil {
			return []string{*p}
		}
		s.upgrade(out, g, r, fail, func(out *coord.Output, g *consumer.Group) { g.Heartbeat(out, c, r, matched, done) })
		return nil
	}
	g, kafkaErr := s.getOrCreateModern(out, modern.Consumer, r.Group, r.MemberEpoch == 0)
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
	resp.Groups = describeEach(s, r.Groups, (*Shard).DescribeConsumerGroup, consumerDescribeError)
	done(resp)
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
