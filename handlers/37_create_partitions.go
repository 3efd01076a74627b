package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreatePartitions (key 37) adds partitions to topics. v2 is flexible, and v3 added quota errors. The fields are the
// same in all versions.
func (h *Handlers) createPartitions(r *wire.Request) {
	req := r.Body.(*kmsg.CreatePartitionsRequest)
	resp := req.ResponseKind().(*kmsg.CreatePartitionsResponse)
	op := metadata.CreatePartitions{ValidateOnly: req.ValidateOnly}
	var names map[string]bool // topics that the client isn't authorized to alter
	if h.Authorizer != nil {
		names = h.unauthorizedTopics(r, kmsg.ACLOperationAlter, createPartitionsTopicNames(req.Topics))
	}
	var rejected []metadata.GrownTopic
	for _, t := range req.Topics {
		if names[t.Topic] {
			rejected = append(rejected, metadata.GrownTopic{Topic: t.Topic,
				Err: &metadata.APIError{Kafka: kerr.TopicAuthorizationFailed}})
			continue
		}
		more := metadata.MorePartitions{Topic: t.Topic, Total: t.Count}
		if t.Assignment != nil {
			more.Assignment = make([][]int32, 0, len(t.Assignment))
		}
		for _, a := range t.Assignment {
			more.Assignment = append(more.Assignment, a.Replicas)
		}
		op.Topics = append(op.Topics, more)
	}
	var result any = []metadata.GrownTopic(nil)
	var err error
	if len(op.Topics) > 0 || len(rejected) == 0 {
		result, err = h.submitWithQuota(r, req.TimeoutMillis, op)
	}
	if err != nil {
		code := h.code(err)
		for _, t := range req.Topics {
			row := kmsg.NewCreatePartitionsResponseTopic()
			row.Topic, row.ErrorCode, row.ErrorMessage = t.Topic, code, noSpaceMessage(err)
			resp.Topics = append(resp.Topics, row)
		}
		r.Reply(resp)
		return
	}
	for _, t := range slices.Concat(result.([]metadata.GrownTopic), rejected) {
		row := kmsg.NewCreatePartitionsResponseTopic()
		row.Topic = t.Topic
		row.ErrorCode, row.ErrorMessage = codeAndMessage(t.Err)
		if t.Err == nil && !req.ValidateOnly {
			row.ErrorCode = changedTopicCode(req.TimeoutMillis)
		}
		resp.Topics = append(resp.Topics, row)
	}
	r.Reply(resp)
}

func createPartitionsTopicNames(topics []kmsg.CreatePartitionsRequestTopic) []string {
	names := make([]string, 0, len(topics))
	for i := range topics {
		names = append(names, topics[i].Topic)
	}
	return names
}
