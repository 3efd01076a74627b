package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterPartitionReassignments (key 45; AlterPartitionAssignments in kmsg) reassigns the replicas of partitions.
//
//	v1  the client may forbid changes of the replication factor (KIP-860)
func (h *Handlers) alterPartitionReassignments(r *wire.Request) {
	req := r.Body.(*kmsg.AlterPartitionAssignmentsRequest)
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	resp.AllowReplicationFactorChange = r.Version < 1 || req.AllowReplicationFactorChange
	if !h.mayCluster(r, kmsg.ACLOperationAlter) {
		resp.ErrorCode, resp.ErrorMessage = clusterAuthorizationError()
		rejectReassignments(r, resp)
		return
	}
	if len(req.Topics) == 0 {
		resp.ErrorMessage = text("") // Kafka sends an empty message, not null, for an empty request
		r.Reply(resp)
		return
	}
	op := metadata.AlterReassignments{KeepReplicationFactor: !resp.AllowReplicationFactorChange}
	for _, t := range req.Topics {
		topic := metadata.TopicReassignment{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, metadata.Reassignment{Partition: p.Partition, Replicas: p.Replicas})
		}
		op.Topics = append(op.Topics, topic)
	}
	result, err := h.submit(r, req.TimeoutMillis, op)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.topLevelError(err)
		rejectReassignments(r, resp)
		return
	}
	for _, t := range result.([]metadata.TopicElections) {
		topic := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			row := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			row.Partition = p.Partition
			row.ErrorCode, row.ErrorMessage = codeAndMessage(p.Err)
			topic.Partitions = append(topic.Partitions, row)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.Reply(resp)
}

// rejectReassignments responds with a top-level error, and repeats it in each entry.
func rejectReassignments(r *wire.Request, resp *kmsg.AlterPartitionAssignmentsResponse) {
	for _, t := range r.Body.(*kmsg.AlterPartitionAssignmentsRequest).Topics {
		topic := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			row := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			row.Partition, row.ErrorCode, row.ErrorMessage = p.Partition, resp.ErrorCode, resp.ErrorMessage
			topic.Partitions = append(topic.Partitions, row)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.Reply(resp)
}
