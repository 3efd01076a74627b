package handlers

import (
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// permitted splits the entries of a request into authorized and unauthorized ones. It reuses the memory of the input
// slice. If all entries are rejected, allowed is empty but not nil, because a null list means "all" in many requests.
func permitted[T any](h *Handlers, rows []T, may func(row *T) bool) (allowed, rejected []T) {
	if h.Authorizer == nil {
		return rows, nil
	}
	allowed = rows[:0]
	for i := range rows {
		if may(&rows[i]) {
			allowed = append(allowed, rows[i])
		} else {
			rejected = append(rejected, rows[i])
		}
	}
	return allowed, rejected
}

// mayTopicOrID is like mayTopic, for a topic that newer versions identify by ID. It returns true for an unknown ID,
// which is safe because the coordinator rejects that ID later.
func (h *Handlers) mayTopicOrID(r *wire.Request, op kmsg.ACLOperation, topic string, id [16]byte) bool {
	if topic == "" {
		info := h.Metadata.Image().TopicByID(id)
		if info == nil {
			return true
		}
		topic = info.Name
	}
	return h.mayTopic(r, op, topic)
}

// mayDescribeAll reports whether the client may describe all these topics.
func (h *Handlers) mayDescribeAll(r *wire.Request, topics []string) bool {
	if h.Authorizer == nil {
		return true
	}
	for _, t := range topics {
		if !h.mayTopic(r, kmsg.ACLOperationDescribe, t) {
			return false
		}
	}
	return true
}
