package handlers

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// addBroker registers another broker.
func (b *adminBroker) addBroker(id int32, fenced bool) {
	b.t.Helper()
	b.change(metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: id, Epoch: 1, Fenced: fenced,
		Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "other", Port: id}}}})
}

// setPartition changes partition 0 of a topic with edit.
func (b *adminBroker) setPartition(topic string, edit func(p *metadata.PartitionInfo)) {
	b.t.Helper()
	info := b.node.Image().Topic(topic)
	next := *info.Partitions[0]
	edit(&next)
	next.PartitionEpoch++
	b.change(metadata.PartitionRecord{TopicID: info.ID, PartitionInfo: next})
}

func TestMetadata_REPL_10_META_02_META_16_META_22_fenced_brokers_are_omitted_and_their_replicas_offline(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	b.addBroker(2, false)
	b.addBroker(3, true)
	b.setPartition("t", func(p *metadata.PartitionInfo) {
		p.Replicas, p.ISR, p.ELR = []int32{3, 1, 2}, []int32{1}, []int32{3}
	})
	ids := func(md *kmsg.MetadataResponse) (ids []int32) {
		for _, row := range md.Brokers {
			ids = append(ids, row.NodeID)
		}
		return ids
	}

	for v := int16(5); v <= 13; v++ {
		md := ask[*kmsg.MetadataResponse](b, v, metadataOf("t"))
		p := md.Topics[0].Partitions[0]
		what := fmt.Sprintf("Metadata v%d", v)
		expect.Equal(t, what+": brokers", ids(md), []int32{1, 2})
		expect.ErrorCode(t, what+": partition", p.ErrorCode, nil)
		expect.Equal(t, what+": leader", p.Leader, 1)
		expect.Equal(t, what+": replicas", p.Replicas, []int32{3, 1, 2})
		expect.Equal(t, what+": ISR", p.ISR, []int32{1})
		expect.Equal(t, what+": offline replicas", p.OfflineReplicas, []int32{3})
	}

	for v := int16(0); v <= 2; v++ {
		for _, include := range []bool{false, true} {
			req := kmsg.NewPtrDescribeClusterRequest()
			req.IncludeFencedBrokers = include
			what := fmt.Sprintf("DescribeCluster v%d, with fenced brokers %t", v, include)
			var got []int32
			for _, row := range ask[*kmsg.DescribeClusterResponse](b, v, req).Brokers {
				got = append(got, row.NodeID)
				expect.Equal(t, fmt.Sprintf("%s: broker %d is fenced", what, row.NodeID), row.IsFenced, row.NodeID == 3)
			}
			want := []int32{1, 2}
			if include && v >= 2 {
				want = []int32{1, 2, 3}
			}
			expect.Equal(t, what+": brokers", got, want)
		}
	}

	b.setPartition("t", func(p *metadata.PartitionInfo) { p.Leader, p.LeaderEpoch = 3, p.LeaderEpoch+1 })
	p := ask[*kmsg.MetadataResponse](b, 12, metadataOf("t")).Topics[0].Partitions[0]
	expect.Equal(t, "leader in Metadata if the leader is fenced", p.Leader, -1)
}

func TestDescribeTopicPartitions_REPL_12_META_23_returns_the_eligible_leader_replicas(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	b.addBroker(2, false)
	b.setPartition("t", func(p *metadata.PartitionInfo) {
		p.Replicas, p.ISR, p.Leader, p.ELR, p.LastKnownELR = []int32{1, 2, 3}, nil, -1, []int32{2, 3}, []int32{1}
	})

	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.Topics, req.ResponsePartitionLimit = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "t"}}, 10
	p := ask[*kmsg.DescribeTopicPartitionsResponse](b, 0, req).Topics[0].Partitions[0]
	expect.Equal(t, "leader", p.LeaderID, -1)
	expect.Equal(t, "ISR", p.ISR, nil, cmpopts.EquateEmpty())
	expect.Equal(t, "ELR", p.EligibleLeaderReplicas, []int32{2, 3})
	expect.Equal(t, "last known ELR", p.LastKnownELR, []int32{1})
	expect.Equal(t, "offline replicas", p.OfflineReplicas, []int32{3})
}

func TestListPartitionReassignments_ADM_04_REPL_08_lists_a_reassignment_until_it_is_canceled(t *testing.T) {
	b := startAdmin(t)
	b.create(2, "t")
	b.create(1, "other")
	b.addBroker(2, false)
	list := func(topics ...kmsg.ListPartitionReassignmentsRequestTopic) *kmsg.ListPartitionReassignmentsResponse {
		req := kmsg.NewPtrListPartitionReassignmentsRequest()
		req.Topics = topics
		return ask[*kmsg.ListPartitionReassignmentsResponse](b, 0, req)
	}
	initial := list()
	expect.ErrorCode(t, "ListPartitionReassignments", initial.ErrorCode, nil)
	expect.Equal(t, "initial reassignments", initial.Topics, nil, cmpopts.EquateEmpty())

	reassign := func(replicas ...int32) kmsg.AlterPartitionAssignmentsResponseTopicPartition {
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.TimeoutMillis = 10_000
		req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "t",
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: 1, Replicas: replicas}}}}
		return ask[*kmsg.AlterPartitionAssignmentsResponse](b, 0, req).Topics[0].Partitions[0]
	}
	if !expect.ErrorCode(t, "reassignment of t-1", reassign(2).ErrorCode, nil) {
		t.FailNow()
	}
	want := []kmsg.ListPartitionReassignmentsResponseTopic{{
		Topic: "t",
		Partitions: []kmsg.ListPartitionReassignmentsResponseTopicPartition{
			{Partition: 1, Replicas: []int32{2, 1}, AddingReplicas: []int32{2}, RemovingReplicas: []int32{1}},
		},
	}}
	expect.RequireEqual(t, "all reassignments", list().Topics, want)
	md := ask[*kmsg.MetadataResponse](b, 12, metadataOf("t")).Topics[0].Partitions[1]
	expect.Equal(t, "leader during the reassignment", md.Leader, 1)
	expect.Equal(t, "replicas during the reassignment", md.Replicas, []int32{2, 1})
	expect.Equal(t, "ISR during the reassignment", md.ISR, []int32{1})

	requested := func(topic string, partitions ...int32) kmsg.ListPartitionReassignmentsRequestTopic {
		return kmsg.ListPartitionReassignmentsRequestTopic{Topic: topic, Partitions: partitions}
	}
	some := list(requested("t", 0, 1, 7, -1), requested("other", 0), requested("missing", 0))
	expect.Equal(t, "reassignments of several partitions, including t-1", some.Topics, want)
	expect.Equal(t, "reassignments of t-0", list(requested("t", 0)).Topics, nil, cmpopts.EquateEmpty())

	expect.ErrorCode(t, "cancellation", reassign().ErrorCode, nil)
	expect.ErrorCode(t, "second cancellation", reassign().ErrorCode, kerr.NoReassignmentInProgress)
	expect.Equal(t, "reassignments after the cancellation", list().Topics, nil, cmpopts.EquateEmpty())
}
