package kbrokertest_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/kbrokertest"
)

// modernGroup is a group whose coordinator assigns partitions.
type modernGroup struct {
	kind string
	// beat sends a heartbeat of a member; epoch 0 joins. It returns the member's new epoch.
	beat func(member string, epoch int32) (newEpoch int32, code int16)
	// epochs returns the epochs of the group and of its last assignment.
	epochs func() (group, assignment int32)
}

func modernGroups(t *testing.T, cl *kgo.Client) []modernGroup {
	return []modernGroup{
		{"consumer", func(member string, epoch int32) (int32, int16) {
			req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			req.Group, req.MemberID, req.MemberEpoch = "consumer", member, epoch
			if epoch == 0 {
				req.RebalanceTimeoutMillis, req.SubscribedTopicNames = 30_000, []string{"t"}
				req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			}
			resp := ask[*kmsg.ConsumerGroupHeartbeatResponse](t, cl, req)
			return resp.MemberEpoch, resp.ErrorCode
		}, func() (group, assignment int32) {
			req := kmsg.NewPtrConsumerGroupDescribeRequest()
			req.Groups = []string{"consumer"}
			g := ask[*kmsg.ConsumerGroupDescribeResponse](t, cl, req).Groups[0]
			return g.Epoch, g.AssignmentEpoch
		}},
		{"share", func(member string, epoch int32) (int32, int16) {
			req := kmsg.NewPtrShareGroupHeartbeatRequest()
			req.GroupID, req.MemberID, req.MemberEpoch = "share", member, epoch
			if epoch == 0 {
				req.SubscribedTopicNames = []string{"t"}
			}
			resp := ask[*kmsg.ShareGroupHeartbeatResponse](t, cl, req)
			return resp.MemberEpoch, resp.ErrorCode
		}, func() (group, assignment int32) {
			req := kmsg.NewPtrShareGroupDescribeRequest()
			req.GroupIDs = []string{"share"}
			g := ask[*kmsg.ShareGroupDescribeResponse](t, cl, req).Groups[0]
			return g.GroupEpoch, g.AssignmentEpoch
		}},
		{"streams", func(member string, epoch int32) (int32, int16) {
			req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
			req.Group, req.MemberID, req.MemberEpoch = "streams", member, epoch
			if epoch == 0 {
				req.RebalanceTimeoutMillis, req.ProcessID = 30_000, &member
				req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
				req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
					Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
						{SubtopologyID: "0", SourceTopics: []string{"t"}}}}
			}
			resp := ask[*kmsg.StreamsGroupHeartbeatResponse](t, cl, req)
			return resp.MemberEpoch, resp.ErrorCode
		}, func() (group, assignment int32) {
			req := kmsg.NewPtrStreamsGroupDescribeRequest()
			req.Groups = []string{"streams"}
			g := ask[*kmsg.StreamsGroupDescribeResponse](t, cl, req).Groups[0]
			return g.Epoch, g.AssignmentEpoch
		}},
	}
}

// During the interval, a second member gets no assignment. Once the interval is 0, the next heartbeat returns one.
func TestBrokerSettings_NGRP_28_assignment_intervals_delay_the_next_assignment(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Topic("t", 2), kbrokertest.Set("group.streams.initial.rebalance.delay.ms", "0"))
	k.coordinator(t, "g")
	cl := client(t, k.b)
	for _, g := range modernGroups(t, cl) {
		t.Run(g.kind, func(t *testing.T) {
			setting := "group." + g.kind + ".assignment.interval.ms"
			k.set(t, clusterDefault, setting, "15000")
			first, code := g.beat("first", 0)
			until(t, "the first member has an assignment", func() bool {
				first, code = g.beat("first", first)
				group, assignment := g.epochs()
				return code == 0 && group > 0 && group == assignment
			})
			second, code := g.beat("second", 0)
			if group, assignment := g.epochs(); code != 0 || group <= assignment {
				t.Fatalf("within the interval: got group epoch %d, assignment epoch %d, %v, want an older assignment",
					group, assignment, kerr.ErrorForCode(code))
			}
			k.set(t, clusterDefault, setting, "0")
			if _, code = g.beat("second", second); code != 0 {
				t.Fatalf("the second member's heartbeat: %v", kerr.ErrorForCode(code))
			}
			if group, assignment := g.epochs(); group != assignment {
				t.Errorf("without an interval: got group epoch %d and assignment epoch %d, want them equal", group, assignment)
			}
		})
	}
}

// A rejected record goes to the group's dead-letter topic if the broker allows its name, and creates it.
func TestBrokerSettings_SHARE_25_dead_letter_topics_are_created_for_rejected_records(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Topic("t", 1))
	k.coordinator(t, "share")
	cl := client(t, k.b)
	for key, value := range map[string]string{"share.auto.offset.reset": "earliest",
		"errors.deadletterqueue.topic.name": "dead.letters"} {
		k.set(t, metadata.ConfigResource{Type: metadata.ResourceGroup, Name: "share"}, key, value)
	}
	k.set(t, clusterDefault, "errors.deadletterqueue.topic.name.prefix", "dead.")
	k.set(t, clusterDefault, "errors.deadletterqueue.auto.create.topics.enable", "true")
	k.mustSend(t, "t", record(time.Now(), 10))

	member, epoch := modernGroups(t, cl)[1], int32(0)
	until(t, "the member has its partition", func() bool {
		epoch, _ = member.beat("m", epoch)
		group, assignment := member.epochs()
		return epoch > 0 && group == assignment
	})
	topic := k.metadata(t, "t").TopicID
	session := int32(0)
	until(t, "the member gets the record", func() bool {
		req := kmsg.NewPtrShareFetchRequest()
		req.GroupID, req.MemberID, req.ShareSessionEpoch = new("share"), new("m"), session
		req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 100, 1, 1<<20, 10, 10
		req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: topic,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}}}}
		resp := ask[*kmsg.ShareFetchResponse](t, cl, req)
		if resp.ErrorCode == 0 {
			session++
		}
		return len(resp.Topics) > 0 && len(resp.Topics[0].Partitions[0].AcquiredRecords) > 0
	})
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = new("share"), new("m"), session
	const reject = 3
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: topic,
		Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{
				AcknowledgeTypes: []int8{reject}}}}}}}
	if resp := ask[*kmsg.ShareAcknowledgeResponse](t, cl, req); resp.ErrorCode != 0 {
		t.Fatalf("ShareAcknowledge: %v", kerr.ErrorForCode(resp.ErrorCode))
	}
	until(t, "there is a dead letter", func() bool {
		topics := kmsg.NewPtrMetadataRequest() // it must not create the topic
		topics.Topics = []kmsg.MetadataRequestTopic{{Topic: new("dead.letters")}}
		found := ask[*kmsg.MetadataResponse](t, k.cl, topics).Topics[0]
		return found.ErrorCode == 0 && k.offset(t, "dead.letters", -1) == 1
	})
}
