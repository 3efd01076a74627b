package handlers

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteTopics (key 20). By the time the response is sent, the topic has been deleted and its name can be reused.
//
//	v3  TOPIC_DELETION_DISABLED   v5  error messages   v6  topics may be identified by ID
func (h *Handlers) deleteTopics(r *wire.Request) {
	req := r.Body.(*kmsg.DeleteTopicsRequest)
	resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
	op := metadata.DeleteTopics{}
	for _, name := range req.TopicNames {
		op.Topics = append(op.Topics, metadata.TopicRef{Name: &name})
	}
	for _, t := range req.Topics {
		op.Topics = append(op.Topics, metadata.TopicRef{Name: t.Topic, ID: t.TopicID})
	}
	requested := op.Topics
	var rejected []metadata.DeletedTopic
	var result any = rejected
	var err error
	allowed, message := h.allowsTopicDeletion()
	switch {
	case allowed:
		op.Topics, rejected, err = h.deletable(r, requested, req.TimeoutMillis)
		if err == nil && (len(op.Topics) > 0 || len(rejected) == 0 || h.adminWait(req.TimeoutMillis) == 0) {
			result, err = h.submitWithQuota(r, req.TimeoutMillis, op)
		}
	case r.Version < 3:
		err = kerr.InvalidRequest
	default:
		err = kerr.TopicDeletionDisabled
	}
	if err != nil {
		code := h.code(err)
		for _, t := range requested {
			row := kmsg.NewDeleteTopicsResponseTopic()
			row.Topic, row.TopicID, row.ErrorCode = t.Name, t.ID, code
			row.ErrorMessage = message
			resp.Topics = append(resp.Topics, row)
		}
		r.Reply(resp)
		return
	}
	for _, t := range slices.Concat(result.([]metadata.DeletedTopic), rejected) {
		row := kmsg.NewDeleteTopicsResponseTopic()
		row.Topic, row.TopicID = t.Name, t.ID
		row.ErrorCode, row.ErrorMessage = codeAndMessage(t.Err)
		if t.Err == nil {
			row.ErrorCode = changedTopicCode(req.TimeoutMillis)
		}
		resp.Topics = append(resp.Topics, row)
	}
	r.Reply(resp)
}

// allowsTopicDeletion reports whether delete.topic.enable is true on this broker and on all dedicated controllers. In
// Kafka, the active controller's value applies. Here a broker may be the active controller, and would bypass it.
func (h *Handlers) allowsTopicDeletion() (allowed bool, message *string) {
	if !h.settings.deleteTopics {
		return false, nil
	}
	for _, c := range h.Metadata.Image().Controllers() {
		if c.ForbidsTopicDeletion {
			return false, new(fmt.Sprintf("Topic deletion is disabled, because controller %d has delete.topic.enable=false. "+
				"Restart it with true, or unregister it if it is gone.", c.ID))
		}
	}
	return true, nil
}

// deletable returns the topics that the client may delete, and error entries for the others. A client that isn't
// authorized to describe a topic can neither learn whether the topic exists nor resolve the topic's ID to a name (rule
// ACL-08 in kafka-rules.md).
func (h *Handlers) deletable(r *wire.Request, requested []metadata.TopicRef, timeoutMillis int32) (
	allowed []metadata.TopicRef, rejected []metadata.DeletedTopic, err error) {
	if h.Authorizer == nil || h.hasClusterPermission(r, kmsg.ACLOperationDelete) {
		return requested, nil, nil
	}
	img := h.Metadata.Image()
	if slices.ContainsFunc(requested, func(t metadata.TopicRef) bool {
		return t.Name == nil &&
			img.TopicByID(t.ID) == nil
	}) {
		// The topic may not be in this broker's metadata yet. Submitting an empty operation makes this broker catch up with
		// the controller.
		if _, err := h.submit(r, timeoutMillis, metadata.DeleteTopics{}); err != nil {
			return nil, nil, err
		}
		img = h.Metadata.Image()
	}
	times := make(map[topicKey]int, len(requested))
	for _, t := range requested {
		times[topicRefKey(t)]++
	}
	for _, t := range requested {
		if named := t.Name != nil; times[topicRefKey(t)] > 1 || named == (t.ID != metadata.TopicID{}) {
			allowed = append(allowed, t) // a duplicate or malformed entry, which the controller rejects regardless of ACLs
		} else if row := h.checkDeleteTopic(r, img, t); row.Err != nil {
			rejected = append(rejected, row)
		} else {
			allowed = append(allowed, t)
		}
	}
	return allowed, rejected, nil
}

func topicRefKey(t metadata.TopicRef) topicKey {
	if t.Name == nil {
		return topicKey{id: t.ID}
	}
	return topicKey{topic: *t.Name, id: t.ID}
}

// checkDeleteTopic returns an error entry if the client isn't authorized to delete a topic, or if the topic ID is
// unknown. An unknown ID must be rejected here, not by the controller. Otherwise a topic that is created in the
// meantime could be deleted without an ACL check.
func (h *Handlers) checkDeleteTopic(r *wire.Request, img *metadata.Image, t metadata.TopicRef) metadata.DeletedTopic {
	row := metadata.DeletedTopic{Name: t.Name, ID: t.ID}
	var topic *metadata.TopicInfo
	if t.Name != nil {
		topic = img.Topic(*t.Name)
	} else if topic = img.TopicByID(t.ID); topic == nil {
		row.Err = metadata.NewAPIError(kerr.UnknownTopicID, "This server does not host this topic ID.")
		return row
	} else {
		row.Name = &topic.Name
	}
	switch {
	case h.mayTopic(r, kmsg.ACLOperationDelete, *row.Name):
		return metadata.DeletedTopic{}
	case !h.seesTopic(r, *row.Name):
		row.Name = t.Name
	case topic == nil:
		row.Err = metadata.NewAPIError(kerr.UnknownTopicOrPartition, "This server does not host this topic-partition.")
		return row
	}
	row.Err = metadata.NewAPIError(kerr.TopicAuthorizationFailed, "Topic authorization failed.")
	return row
}
