package kafkaversion

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestGroup_configs_of_later_releases_are_rejected(t *testing.T) {
	for _, c := range []struct{ name, value, rejects, accepts string }{
		{"share.isolation.level", "read_committed", "4.0", "4.1"},
		{"streams.initial.rebalance.delay.ms", "0", "4.1", "4.2"},
		{"share.delivery.count.limit", "3", "4.2", "4.3"},
		{"consumer.assignor.offload.enable", "true", "4.3", "4.4"},
		{"errors.deadletterqueue.copy.record.enable", "true", "4.3", "4.4"},
	} {
		for release, want := range map[string]int16{c.rejects: kerr.InvalidConfig.Code, c.accepts: 0} {
			req := kmsg.NewPtrIncrementalAlterConfigsRequest()
			req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "billing",
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: c.name, Value: &c.value}}}}
			resp := send[*kmsg.IncrementalAlterConfigsResponse](t, start(t, release), 1, req)
			if got := resp.Resources[0].ErrorCode; got != want {
				t.Errorf("%s in %s: error %d, want %d", c.name, release, got, want)
			}
		}
	}
}

func TestACL_with_a_CIDR_host_matches_from_4_4_on(t *testing.T) {
	for release, want := range map[string]int16{"4.3": 0, "4.4": kerr.TopicAuthorizationFailed.Code} {
		b := start(t, release, kbrokertest.Topic("orders", 1),
			kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
			kbrokertest.Set("allow.everyone.if.no.acl.found", "true"))
		create := kmsg.NewPtrCreateACLsRequest()
		for host, permission := range map[string]kmsg.ACLPermissionType{"*": kmsg.ACLPermissionTypeAllow,
			"127.0.0.0/8": kmsg.ACLPermissionTypeDeny} {
			create.Creations = append(create.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "orders",
				ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Principal: "User:*", Host: host,
				Operation: kmsg.ACLOperationAll, PermissionType: permission})
		}
		for _, r := range send[*kmsg.CreateACLsResponse](t, b, 3, create).Results {
			testkit.Check(t, kerr.ErrorForCode(r.ErrorCode))
		}
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: new("orders")}}
		if got := send[*kmsg.MetadataResponse](t, b, 9, req).Topics[0].ErrorCode; got != want {
			t.Errorf("in %s: error %d, want %d", release, got, want)
		}
	}
}

func TestCommit_with_an_older_member_epoch_is_accepted_from_4_3_on(t *testing.T) {
	for release, want := range map[string]int16{"4.2": kerr.StaleMemberEpoch.Code, "4.3": 0} {
		b := start(t, release, kbrokertest.Topic("orders", 1), kbrokertest.Topic("refunds", 1))
		heartbeat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		heartbeat.Group = "billing"
		heartbeat.MemberID = "member"
		heartbeat.RebalanceTimeoutMillis = 60_000
		heartbeat.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		subscribe := func(topics ...string) int32 {
			heartbeat.SubscribedTopicNames = topics
			testkit.Eventually(t, timeout, func() error {
				resp := send[*kmsg.ConsumerGroupHeartbeatResponse](t, b, 1, heartbeat)
				if resp.ErrorCode != 0 {
					return kerr.ErrorForCode(resp.ErrorCode)
				}
				heartbeat.MemberEpoch = resp.MemberEpoch
				heartbeat.Topics = nil
				if resp.Assignment == nil || len(resp.Assignment.Topics) != len(topics) {
					return errors.New("the topics aren't assigned yet")
				}
				return nil
			})
			return heartbeat.MemberEpoch
		}
		send[*kmsg.FindCoordinatorResponse](t, b, 3, &kmsg.FindCoordinatorRequest{CoordinatorKey: "billing"})
		older := subscribe("orders")
		subscribe("orders", "refunds")
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Group = "billing"
		commit.MemberID = "member"
		commit.Generation = older
		commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "orders",
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{kmsg.NewOffsetCommitRequestTopicPartition()}}}
		if got := send[*kmsg.OffsetCommitResponse](t, b, 9, commit).Topics[0].Partitions[0].ErrorCode; got != want {
			t.Errorf("in %s: error %d, want %d", release, got, want)
		}
	}
}

func TestStatic_member_of_a_streams_group_is_accepted_from_4_4_on(t *testing.T) {
	for release, want := range map[string]int16{"4.3": kerr.InvalidRequest.Code, "4.4": 0} {
		b := start(t, release, kbrokertest.Topic("orders", 1))
		join := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		join.Group = "billing"
		join.MemberID = "member"
		join.InstanceID = new("instance")
		join.RebalanceTimeoutMillis = 60_000
		join.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{"orders"}}}}
		join.ActiveTasks = []kmsg.TaskIDs{}
		join.StandbyTasks = []kmsg.TaskIDs{}
		join.WarmupTasks = []kmsg.TaskIDs{}
		got := onceCoordinatorIsReady(t, b, func() int16 {
			return send[*kmsg.StreamsGroupHeartbeatResponse](t, b, 0, join).ErrorCode
		})
		if got != want {
			t.Errorf("in %s: error %d, want %d", release, got, want)
		}
	}
}

func TestCommit_after_an_abort_fences_the_producer_only_in_4_3(t *testing.T) {
	for release, want := range map[string]*kerr.Error{"4.2": kerr.InvalidTxnState, "4.3": kerr.ProducerFenced,
		"4.4": kerr.InvalidTxnState} {
		b := start(t, release)
		p := newTransactionalProducer(t, b)
		end := kmsg.NewPtrEndTxnRequest()
		end.TransactionalID = "billing"
		end.ProducerID = p.ProducerID
		end.ProducerEpoch = p.ProducerEpoch
		testkit.Check(t, kerr.ErrorForCode(send[*kmsg.EndTxnResponse](t, b, 5, end).ErrorCode))
		end.Commit = true
		testkit.Eventually(t, timeout, func() error { // until the abort is complete
			if got := send[*kmsg.EndTxnResponse](t, b, 5, end).ErrorCode; got != want.Code {
				return fmt.Errorf("in %s: error %d, want %d", release, got, want.Code)
			}
			return nil
		})
	}
}

func newTransactionalProducer(t *testing.T, b *kbrokertest.Broker) (resp *kmsg.InitProducerIDResponse) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = new("billing")
	req.TransactionTimeoutMillis = 60_000
	testkit.Eventually(t, timeout, func() error {
		send[*kmsg.FindCoordinatorResponse](t, b, 3,
			&kmsg.FindCoordinatorRequest{CoordinatorKey: "billing", CoordinatorType: 1})
		resp = send[*kmsg.InitProducerIDResponse](t, b, 5, req)
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	return resp
}

// onceCoordinatorIsReady repeats a request for the group billing until its error code isn't a retriable one.
func onceCoordinatorIsReady(t *testing.T, b *kbrokertest.Broker, request func() int16) (code int16) {
	testkit.Eventually(t, timeout, func() error {
		send[*kmsg.FindCoordinatorResponse](t, b, 3, &kmsg.FindCoordinatorRequest{CoordinatorKey: "billing"})
		code = request()
		if err := kerr.ErrorForCode(code); kerr.IsRetriable(err) {
			return err
		}
		return nil
	})
	return code
}

func TestDeleteRecords_without_a_cleanup_policy_is_accepted_from_4_2_on(t *testing.T) {
	for release, want := range map[string]int16{"4.1": kerr.PolicyViolation.Code, "4.2": 0} {
		b := start(t, release, kbrokertest.Set("log.cleanup.policy", ""), kbrokertest.Topic("orders", 1))
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "orders",
			Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: 0, Offset: 0}}}}
		if got := send[*kmsg.DeleteRecordsResponse](t, b, 2, req).Topics[0].Partitions[0].ErrorCode; got != want {
			t.Errorf("in %s: error %d, want %d", release, got, want)
		}
	}
}
