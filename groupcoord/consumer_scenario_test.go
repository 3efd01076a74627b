package groupcoord

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/groupcoord/consumer"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/scenario"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// modern runs the commands for groups of KIP-848.
func (d *driver) modern(a scenario.Command) {
	switch a.Verb {
	case "topic":
		d.topics.Set(a.Words[0], int32(a.Number(1)))
	case "setting":
		d.settings.Group, d.settings.Cluster = map[string]string{}, map[string]string{}
		for name, value := range a.Named {
			if strings.HasPrefix(name, "group.") {
				d.settings.Cluster[name] = value
			} else {
				d.settings.Group[name] = value
			}
		}
	case "member":
		d.member(a)
	case "describe-consumer":
		d.describeConsumer(a.Words[0])
	default:
		d.Control(a)
	}
}

// modernRecord reports that a record was written. Its contents are tested in the package of each group type.
func (d *driver) modernRecord(kind int16, group, about string, deleted bool) {
	what := map[int16]string{
		modern.ConsumerMetadata: "epoch", modern.ConsumerTopics: "topics", modern.ConsumerMember: "member",
		modern.ConsumerTarget: "target epoch", modern.ConsumerMemberTarget: "target", modern.ConsumerAssignment: "assignment",
		modern.ConsumerRegex: "matches",
	}[kind]
	if what == "" {
		what = fmt.Sprintf("kind %d", kind)
	}
	line := strings.TrimSpace(fmt.Sprintf("%s %s %s", group, what, about))
	if deleted {
		line += " deleted"
	}
	d.Event("%s", line)
}

func (d *driver) member(a scenario.Command) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version = 1
	r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = a.Words[1], a.Text("id", a.Words[0]), a.Optional("instance"),
		int32(a.Int("epoch", 0))
	r.SubscribedTopicRegex, r.ServerAssignor = a.Optional("regex"), a.Optional("assignor")
	if topics := a.Optional("topics"); topics != nil {
		r.SubscribedTopicNames = append([]string{}, list(*topics)...)
	}
	owns := a.Optional("owns")
	if r.MemberEpoch == 0 {
		r.RebalanceTimeoutMillis, owns = int32(a.Int("rebalance", 60000)), new("")
	}
	if owns != nil {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, w := range list(*owns) {
			topic, p, _ := topicPartition(w)
			r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: d.topicID(topic),
				Partitions: []int32{p}})
		}
	}
	answer := func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
		if resp.ErrorCode != 0 {
			d.Event("%s: %s", a.Words[0], coordtest.CodeName(resp.ErrorCode))
			return
		}
		line := fmt.Sprintf("%s: epoch=%d", a.Words[0], resp.MemberEpoch)
		if resp.Assignment != nil {
			line += " has"
			for _, t := range resp.Assignment.Topics {
				line += " " + d.partitions(t.TopicID, t.Partitions)
			}
		}
		d.Event("%s", line)
	}
	caller := Caller{ClientID: "c", ClientHost: "/127.0.0.1"}
	if visible := a.Optional("sees"); visible != nil {
		caller.CanDescribe = func(topic string) bool { return slices.Contains(list(*visible), topic) }
	}
	var matched map[string]*consumer.Matches
	for again := true; again; {
		var unmatched []string
		d.Do(func(s *Shard, out *coord.Output) {
			unmatched = s.consumerHeartbeat(out, caller, r, matched, answer)
		})
		if again = len(unmatched) > 0; again {
			var err error
			if matched, err = consumer.Match(unmatched, r.SubscribedTopicRegex, d.topics, caller.CanDescribe,
				d.Now); err != nil {
				d.Event("%v", err)
				return
			}
		}
	}
}

func (d *driver) partitions(id [16]byte, partitions []int32) string {
	topic, ok := d.topics.TopicByID(id)
	if !ok {
		topic = "(deleted)"
	}
	return topic + ":" + strings.Trim(strings.ReplaceAll(fmt.Sprint(partitions), " ", ","), "[]")
}

func (d *driver) describeConsumer(group string) {
	g := d.Machine.DescribeConsumerGroup(group)
	if g.ErrorCode != 0 {
		d.Event("%s", coordtest.CodeName(g.ErrorCode))
		return
	}
	d.Event("%s epoch=%d target=%d %s", g.State, g.Epoch, g.AssignmentEpoch, g.AssignorName)
	for _, m := range g.Members {
		line := fmt.Sprintf("%s instance=%s epoch=%d reads %s %q has", m.MemberID, show(m.InstanceID), m.MemberEpoch,
			strings.Join(m.SubscribedTopics, ","), *m.SubscribedTopicRegex)
		for _, t := range m.Assignment.TopicPartitions {
			line += " " + d.partitions(t.TopicID, t.Partitions)
		}
		line += " of"
		for _, t := range m.TargetAssignment.TopicPartitions {
			line += " " + d.partitions(t.TopicID, t.Partitions)
		}
		d.Event("%s", line)
	}
}

// These strings are in record keys, where a length has two bytes.
func TestConsumerGroupHeartbeat_rejects_IDs_longer_than_32767_bytes(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		long := strings.Repeat("x", 1<<15)
		for field, ids := range map[string][3]string{
			"group ID": {long, "m", ""}, "member ID": {"g", long, ""}, "regular expression": {"g", "m", "[" + long + "]"},
		} {
			r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			r.Version, r.Group, r.MemberID, r.SubscribedTopicRegex = 1, ids[0], ids[1], &ids[2]
			r.RebalanceTimeoutMillis, r.Topics = 1000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			expect.ErrorCode(t, "heartbeat with a long "+field, call(w.ConsumerGroupHeartbeat, r).ErrorCode, kerr.InvalidRequest)
		}
		expect.Equal(t, "written batches", w.logs[0].Batches(), 0)
	})
}

func TestConsumerGroupHeartbeat_NGRP_02_version_0_is_assigned_a_member_ID(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Group, r.SubscribedTopicNames = "g", []string{"t"}
		r.RebalanceTimeoutMillis, r.Topics = 1000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		joined := call(w.ConsumerGroupHeartbeat, r)
		requireSuccess(t, "the joining heartbeat", joined.ErrorCode)
		if joined.MemberID == nil || *joined.MemberID == "" {
			t.Fatalf("member ID: got %s, want a new one", show(joined.MemberID))
		}

		r = kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Group, r.MemberID, r.MemberEpoch = "g", *joined.MemberID, joined.MemberEpoch
		expect.ErrorCode(t, "the next heartbeat", call(w.ConsumerGroupHeartbeat, r).ErrorCode, nil)

		d := kmsg.NewPtrConsumerGroupDescribeRequest()
		d.Groups = []string{"g"}
		members := call(w.ConsumerGroupDescribe, d).Groups[0].Members
		expect.RequireEqual(t, "described members", len(members), 1)
		expect.Equal(t, "described member ID", members[0].MemberID, r.MemberID)
	})
}

func TestConsumerGroupHeartbeat_rejected_joins_leave_no_groups(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		for i := range 100 {
			r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			r.Version, r.Group, r.MemberID, r.SubscribedTopicRegex = 1, fmt.Sprint("g", i), "m", new("(")
			r.RebalanceTimeoutMillis, r.Topics = 1000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			if !expect.ErrorCode(t, "joining "+r.Group, call(w.ConsumerGroupHeartbeat, r).ErrorCode,
				kerr.InvalidRegularExpression) {
				t.FailNow()
			}
		}
		w.runtime.Do(0, func(s *Shard, _ *coord.Output) {
			if len(s.modern) > 1 {
				t.Errorf("groups in memory: got %d, want at most 1", len(s.modern))
			}
		})
	})
}
