package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Authorizer decides what clients may do (*acl.Authorizer). It keeps no name that it is asked about: names may point
// into the frame of the request, which is used again.
type Authorizer interface {
	// Allowed reports whether a client may do op on a resource.
	Allowed(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool
	// AllowedOnAny reports whether a client may do op on at least one resource of a kind, whatever its name.
	AllowedOnAny(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType) bool
}

// clusterResource is the name of the one resource of type cluster.
const clusterResource = "kafka-cluster"

// may reports whether the client of r may do op on a resource. Everything is allowed without an authorizer, and to
// other brokers.
func (h *Handlers) may(r *wire.Request, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	return h.Authorizer == nil || r.Internal() || h.Authorizer.Allowed(r.Conn.Session(), op, kind, name)
}

// mayTopic is may for a topic.
func (h *Handlers) mayTopic(r *wire.Request, op kmsg.ACLOperation, topic string) bool {
	return h.may(r, op, kmsg.ACLResourceTypeTopic, topic)
}

// topicRights answers mayTopic for one request and one operation. Requests may name a topic for each of its partitions;
// the authorizer is asked once for each topic.
type topicRights struct {
	h  *Handlers
	r  *wire.Request
	op kmsg.ACLOperation

	asked   bool
	last    string // the topic that was asked about last, and the answer
	allowed bool
	before  map[string]bool // all earlier ones, once there are two
}

func (t *topicRights) may(topic string) bool {
	if t.h.Authorizer == nil || t.asked && t.last == topic {
		return t.h.Authorizer == nil || t.allowed
	}
	if t.asked {
		if t.before == nil {
			t.before = map[string]bool{}
		}
		t.before[t.last] = t.allowed
	}
	allowed, known := t.before[topic]
	if !known {
		allowed = t.h.mayTopic(t.r, t.op, topic)
	}
	t.asked, t.last, t.allowed = true, topic, allowed
	return allowed
}

// refusedTopics returns the topics on which the client may not do op. Names that come more than once aren't among them:
// such a request is wrong, whoever asks.
func (h *Handlers) refusedTopics(r *wire.Request, op kmsg.ACLOperation, names []string) map[string]bool {
	times := make(map[string]int, len(names))
	for _, name := range names {
		times[name]++
	}
	refused := map[string]bool{}
	for name, n := range times {
		if n == 1 && !h.mayTopic(r, op, name) {
			refused[name] = true
		}
	}
	return refused
}

// refuseCluster returns the error for a client that may not do something with the cluster.
func refuseCluster() (code int16, message *string) {
	return refusal(metadata.Refuse(kerr.ClusterAuthorizationFailed, "Cluster authorization failed."))
}

// refusedConfigs returns why the client may not do op with the settings of a resource, or nil. Settings of brokers,
// loggers and client metrics belong to the cluster.
func (h *Handlers) refusedConfigs(r *wire.Request, op kmsg.ACLOperation, resourceType int8,
	name string) *metadata.Refusal {
	kafka, allowed := kerr.ClusterAuthorizationFailed, true
	switch resourceType {
	case metadata.ResourceTopic:
		kafka, allowed = kerr.TopicAuthorizationFailed, h.mayTopic(r, op, name)
	case metadata.ResourceGroup:
		kafka, allowed = kerr.GroupAuthorizationFailed, h.mayGroup(r, op, name)
	case metadata.ResourceBroker, metadata.ResourceBrokerLogger, metadata.ResourceClientMetrics:
		allowed = h.mayCluster(r, op)
	}
	if allowed {
		return nil
	}
	return metadata.Refuse(kafka, "%s", kafkaMessage(kafka.Code))
}

// mayGroup is may for a group.
func (h *Handlers) mayGroup(r *wire.Request, op kmsg.ACLOperation, group string) bool {
	return h.may(r, op, kmsg.ACLResourceTypeGroup, group)
}

// mayTransaction is may for a transactional id.
func (h *Handlers) mayTransaction(r *wire.Request, op kmsg.ACLOperation, id string) bool {
	return h.may(r, op, kmsg.ACLResourceTypeTransactionalId, id)
}

// mayCluster is may for the cluster.
func (h *Handlers) mayCluster(r *wire.Request, op kmsg.ACLOperation) bool {
	return h.may(r, op, kmsg.ACLResourceTypeCluster, clusterResource)
}
