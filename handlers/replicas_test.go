package handlers

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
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

func TestMetadata_REPL_10_META_02_META_16_META_22_fenced_brokers(t *testing.T) {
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
		if !slices.Equal(ids(md), []int32{1, 2}) || !slices.Equal(p.Replicas, []int32{3, 1, 2}) ||
			!slices.Equal(p.ISR, []int32{1}) || !slices.Equal(p.OfflineReplicas, []int32{3}) || p.Leader != 1 ||
			p.ErrorCode != 0 {
			t.Errorf("v%d: brokers %v, %+v", v, ids(md), p)
		}
	}
	for v := int16(0); v <= 2; v++ {
		for _, include := range []bool{false, true} {
			req := kmsg.NewPtrDescribeClusterRequest()
			req.IncludeFencedBrokers = include
			var got []int32
			for _, row := range ask[*kmsg.DescribeClusterResponse](b, v, req).Brokers {
				if got = append(got, row.NodeID); row.IsFenced != (row.NodeID == 3) {
					t.Errorf("v%d: %+v", v, row)
				}
			}
			want := []int32{1, 2}
			if include && v >= 2 {
				want = []int32{1, 2, 3}
			}
			if !slices.Equal(got, want) {
				t.Errorf("v%d, with fenced ones %v: %v", v, include, got)
			}
		}
	}
	b.setPartition("t", func(p *metadata.PartitionInfo) { p.Leader, p.LeaderEpoch = 3, p.LeaderEpoch+1 })
	if p := ask[*kmsg.MetadataResponse](b, 12, metadataOf("t")).Topics[0].Partitions[0]; p.Leader != -1 {
		t.Errorf("clients are sent to a broker that isn't listed: %+v", p)
	}
}

func TestDescribeTopicPartitions_REPL_12_META_23_eligible_leaders(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	b.addBroker(2, false)
	b.setPartition("t", func(p *metadata.PartitionInfo) {
		p.Replicas, p.ISR, p.Leader, p.ELR, p.LastKnownELR = []int32{1, 2, 3}, nil, -1, []int32{2, 3}, []int32{1}
	})
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.Topics, req.ResponsePartitionLimit = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "t"}}, 10
	p := ask[*kmsg.DescribeTopicPartitionsResponse](b, 0, req).Topics[0].Partitions[0]
	if !slices.Equal(p.EligibleLeaderReplicas, []int32{2, 3}) || !slices.Equal(p.LastKnownELR, []int32{1}) ||
		len(p.ISR) != 0 || p.LeaderID != -1 || !slices.Equal(p.OfflineReplicas, []int32{3}) {
		t.Errorf("%+v", p)
	}
}

func TestListPartitionReassignments_ADM_04_REPL_08(t *testing.T) {
	b := startAdmin(t)
	b.create(2, "t")
	b.create(1, "other")
	b.addBroker(2, false)
	list := func(topics ...kmsg.ListPartitionReassignmentsRequestTopic) *kmsg.ListPartitionReassignmentsResponse {
		req := kmsg.NewPtrListPartitionReassignmentsRequest()
		req.Topics = topics
		return ask[*kmsg.ListPartitionReassignmentsResponse](b, 0, req)
	}
	if resp := list(); resp.ErrorCode != 0 || len(resp.Topics) != 0 {
		t.Errorf("nothing is under way: %+v", resp)
	}
	reassign := func(replicas ...int32) kmsg.AlterPartitionAssignmentsResponseTopicPartition {
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.TimeoutMillis = 10_000
		req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "t",
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: 1, Replicas: replicas}}}}
		return ask[*kmsg.AlterPartitionAssignmentsResponse](b, 0, req).Topics[0].Partitions[0]
	}
	if row := reassign(2); row.ErrorCode != 0 {
		t.Fatalf("%+v", row)
	}
	all := list()
	if len(all.Topics) != 1 || all.Topics[0].Topic != "t" || len(all.Topics[0].Partitions) != 1 {
		t.Fatalf("%+v", all)
	}
	row := all.Topics[0].Partitions[0]
	if row.Partition != 1 || !slices.Equal(row.Replicas, []int32{2, 1}) ||
		!slices.Equal(row.AddingReplicas, []int32{2}) || !slices.Equal(row.RemovingReplicas, []int32{1}) {
		t.Errorf("%+v", row)
	}
	md := ask[*kmsg.MetadataResponse](b, 12, metadataOf("t")).Topics[0].Partitions[1]
	if !slices.Equal(md.Replicas, []int32{2, 1}) || !slices.Equal(md.ISR, []int32{1}) || md.Leader != 1 {
		t.Errorf("meanwhile: %+v", md)
	}
	requested := func(topic string, partitions ...int32) kmsg.ListPartitionReassignmentsRequestTopic {
		return kmsg.ListPartitionReassignmentsRequestTopic{Topic: topic, Partitions: partitions}
	}
	if some := list(requested("t", 0, 1, 7, -1), requested("other", 0), requested("missing", 0)); len(some.Topics) != 1 ||
		len(some.Topics[0].Partitions) != 1 || some.Topics[0].Partitions[0].Partition != 1 {
		t.Errorf("%+v", some)
	}
	if none := list(requested("t", 0)); len(none.Topics) != 0 {
		t.Errorf("%+v", none)
	}
	if row := reassign(); row.ErrorCode != 0 {
		t.Errorf("cancelled: %+v", row)
	}
	if row := reassign(); row.ErrorCode != kerr.NoReassignmentInProgress.Code {
		t.Errorf("cancelled again: %+v", row)
	}
	if resp := list(); len(resp.Topics) != 0 {
		t.Errorf("after the end: %+v", resp)
	}
}
