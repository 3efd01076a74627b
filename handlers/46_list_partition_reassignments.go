package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListPartitionReassignments (key 46, KIP-455) lists the partitions with a reassignment in progress, for all topics or
// the requested ones. Other partitions have no entry.
func (h *Handlers) listPartitionReassignments(r *wire.Request) {
	req := r.Body.(*kmsg.ListPartitionReassignmentsRequest)
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	if !h.mayCluster(r, kmsg.ACLOperationDescribe) {
		resp.ErrorCode, resp.ErrorMessage = clusterAuthorizationError()
		for _, t := range req.Topics { // as in Kafka, echo the requested partitions without their replicas
			row := kmsg.NewListPartitionReassignmentsResponseTopic()
			row.Topic = t.Topic
			for _, n := range t.Partitions {
				row.Partitions = append(row.Partitions, ongoingReassignment(n, &metadata.PartitionInfo{}))
			}
			resp.Topics = append(resp.Topics, row)
		}
		r.Reply(resp)
		return
	}
	img := h.Metadata.Image()
	list := func(name string, partitions []int32) {
		t := img.Topic(name)
		if t == nil {
			return
		}
		row := kmsg.NewListPartitionReassignmentsResponseTopic()
		row.Topic = name
		for _, n := range partitions {
			if n >= 0 && int(n) < len(t.Partitions) && t.Partitions[n].Reassigning() {
				row.Partitions = append(row.Partitions, ongoingReassignment(n, t.Partitions[n]))
			}
		}
		if len(row.Partitions) > 0 {
			resp.Topics = append(resp.Topics, row)
		}
	}
	if req.Topics == nil {
		for _, name := range img.TopicNames() {
			list(name, allPartitions(img.Topic(name)))
		}
	}
	for _, t := range req.Topics {
		list(t.Topic, t.Partitions)
	}
	r.Reply(resp)
}

func allPartitions(t *metadata.TopicInfo) []int32 {
	numbers := make([]int32, len(t.Partitions))
	for n := range numbers {
		numbers[n] = int32(n)
	}
	return numbers
}

func ongoingReassignment(n int32, p *metadata.PartitionInfo) kmsg.ListPartitionReassignmentsResponseTopicPartition {
	row := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
	row.Partition, row.Replicas, row.AddingReplicas, row.RemovingReplicas = n, p.Replicas, p.Adding, p.Removing
	return row
}
