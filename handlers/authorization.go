package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Authorizer authorizes client requests (*acl.Authorizer). It must not retain resource names, because they may point
// into a request buffer that is reused.
type Authorizer interface {
	// Allowed reports whether a client may perform op on a resource.
	Allowed(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool
	// AllowedOnAny reports whether a client may perform op on at least one resource of a type.
	AllowedOnAny(s *auth.Session, op kmsg.ACLOperation, kind kmsg.ACLResourceType) bool
}

// clusterResource is the ACL resource name of the cluster.
const clusterResource = "kafka-cluster"

// may reports whether the client that sent r is authorized to perform op on a resource. If not, it logs a denial, so
// the caller must reject the request or that part of it.
func (h *Handlers) may(r *wire.Request, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	if h.hasPermission(r, op, kind, name) {
		return true
	}
	h.logDenial(r, op, kind, name)
	return false
}

func (h *Handlers) logDenial(r *wire.Request, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) {
	request := kmsg.NameForKey(r.Key)
	h.Denials.Log(r.Conn.Session(), request, op, kind, name)
	r.Conn.Client().Failed(clients.Failure{Time: r.Received, Request: request, Operation: op, ResourceType: kind,
		Resource: name})
}

// hasPermission is like may, for a check that denies nothing: it filters a list, computes authorized operations, or has
// another check as its fallback. It always returns true if there is no authorizer, and for inter-broker requests.
func (h *Handlers) hasPermission(r *wire.Request, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	return h.Authorizer == nil || r.Internal() || h.Authorizer.Allowed(r.Conn.Session(), op, kind, name)
}

// hasClusterPermission is like hasPermission, for the cluster.
func (h *Handlers) hasClusterPermission(r *wire.Request, op kmsg.ACLOperation) bool {
	return h.hasPermission(r, op, kmsg.ACLResourceTypeCluster, clusterResource)
}

// seesTopic is like hasPermission, for describing a topic.
func (h *Handlers) seesTopic(r *wire.Request, topic string) bool {
	return h.hasPermission(r, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic)
}

// mayTopic is like may, for a topic.
func (h *Handlers) mayTopic(r *wire.Request, op kmsg.ACLOperation, topic string) bool {
	return h.may(r, op, kmsg.ACLResourceTypeTopic, topic)
}

// topicPermissions caches the results of mayTopic for one request and one operation, so that the authorizer is called
// only once per topic even if the request repeats the topic for each partition.
type topicPermissions struct {
	h  *Handlers
	r  *wire.Request
	op kmsg.ACLOperation

	hasLast bool
	last    string // the most recently checked topic; allowed is its result
	allowed bool
	earlier map[string]bool // results for earlier topics; nil until a second topic is checked
}

func (t *topicPermissions) may(topic string) bool {
	if t.h.Authorizer == nil {
		return true
	}
	if t.hasLast && t.last == topic {
		return t.allowed
	}

	if t.hasLast {
		if t.earlier == nil {
			t.earlier = map[string]bool{}
		}
		t.earlier[t.last] = t.allowed
	}
	allowed, known := t.earlier[topic]
	if !known {
		allowed = t.h.mayTopic(t.r, t.op, topic)
	}
	t.last, t.hasLast = topic, true
	t.allowed = allowed
	return allowed
}

// unauthorizedTopics returns the topics on which the client may not perform op. It doesn't check a name that occurs
// more than once, because the controller rejects duplicates regardless of ACLs.
func (h *Handlers) unauthorizedTopics(r *wire.Request, op kmsg.ACLOperation, names []string) map[string]bool {
	times := make(map[string]int, len(names))
	for _, name := range names {
		times[name]++
	}
	rejected := map[string]bool{}
	for name, n := range times {
		if n == 1 && !h.mayTopic(r, op, name) {
			rejected[name] = true
		}
	}
	return rejected
}

// clusterAuthorizationError returns the error for a missing permission on the cluster.
func clusterAuthorizationError() (code int16, message *string) {
	return codeAndMessage(metadata.NewAPIError(kerr.ClusterAuthorizationFailed, "Cluster authorization failed."))
}

// authorizeConfigs returns an error if the client may not perform op on the configs of a resource. Broker, logger and
// client metrics configs are authorized against the cluster resource.
func (h *Handlers) authorizeConfigs(r *wire.Request, op kmsg.ACLOperation, resourceType int8,
	name string) *metadata.APIError {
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
	return metadata.NewAPIError(kafka, "%s", kafkaMessage(kafka.Code))
}

// mayGroup is like may, for a group.
func (h *Handlers) mayGroup(r *wire.Request, op kmsg.ACLOperation, group string) bool {
	return h.may(r, op, kmsg.ACLResourceTypeGroup, group)
}

// mayTransaction is like may, for a transactional ID.
func (h *Handlers) mayTransaction(r *wire.Request, op kmsg.ACLOperation, id string) bool {
	return h.may(r, op, kmsg.ACLResourceTypeTransactionalId, id)
}

// mayCluster is like may, for the cluster.
func (h *Handlers) mayCluster(r *wire.Request, op kmsg.ACLOperation) bool {
	return h.may(r, op, kmsg.ACLResourceTypeCluster, clusterResource)
}
