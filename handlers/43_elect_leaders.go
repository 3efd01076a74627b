package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ElectLeaders (key 43). A null topic list means all topics. The response then has an entry for every topic, but omits
// the partitions that needed no election.
//
//	v1  election type, top-level error
func (h *Handlers) electLeaders(r *wire.Request) {
	req := r.Body.(*kmsg.ElectLeadersRequest)
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	op := metadata.ElectLeaders{Type: metadata.ElectionType(req.ElectionType)}
	if req.Topics != nil {
		op.Topics = make([]metadata.PartitionsOf, 0, len(req.Topics))
	}
	for _, t := range req.Topics {
		op.Topics = append(op.Topics, metadata.PartitionsOf{Topic: t.Topic, Partitions: t.Partitions})
	}
	if !h.mayCluster(r, kmsg.ACLOperationAlter) {
		code, message := clusterAuthorizationError()
		rejectElections(r, code, message)
		return
	}
	// An empty request succeeds without contacting the controller, so that it can't time out.
	if req.Topics != nil && len(req.Topics) == 0 {
		r.Reply(resp)
		return
	}
	result, err := h.submit(r, req.TimeoutMillis, op)
	if err != nil {
		code, message := h.topLevelError(err)
		rejectElections(r, code, message)
		return
	}
	for _, t := range result.([]metadata.TopicElections) {
		topic := kmsg.NewElectLeadersResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			row := kmsg.NewElectLeadersResponseTopicPartition()
			row.Partition = p.Partition
			row.ErrorCode, row.ErrorMessage = codeAndMessage(p.Err)
			topic.Partitions = append(topic.Partitions, row)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.Reply(resp)
}

// rejectElections responds with a top-level error, and repeats it in each entry.
func rejectElections(r *wire.Request, code int16, message *string) {
	req := r.Body.(*kmsg.ElectLeadersRequest)
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	resp.ErrorCode = code
	for _, t := range req.Topics {
		topic := kmsg.NewElectLeadersResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			row := kmsg.NewElectLeadersResponseTopicPartition()
			row.Partition, row.ErrorCode, row.ErrorMessage = p, code, message
			topic.Partitions = append(topic.Partitions, row)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.Reply(resp)
}
