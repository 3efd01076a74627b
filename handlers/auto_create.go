package handlers

import (
	"crypto/rand"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/quota"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
)

// autoCreateFor auto-creates topics for a client. It skips the topics that a cluster link mirrors or may mirror (see
// withoutLinkedTopics).
func (h *Handlers) autoCreateFor(client quota.Client, timeout time.Duration, op metadata.CreateTopics) (any, error) {
	op.Topics = h.withoutLinkedTopics(op.Topics)
	if len(op.Topics) == 0 {
		return []metadata.CreatedTopic(nil), nil
	}
	return h.createWithinQuota(client, timeout, op)
}

// createWithinQuota auto-creates topics on behalf of a client, within the client's controller mutation quota (rule
// QUOTA-09 in kafka-rules.md). A topic that exceeds the quota is rejected. As in Kafka, the client is not throttled,
// since it retries anyway.
func (h *Handlers) createWithinQuota(client quota.Client, timeout time.Duration,
	op metadata.CreateTopics) (any, error) {
	do := func(op metadata.CreateTopics) (any, error) { return h.submitWithin(timeout, op) }
	if !h.quotas.Limits(quota.Mutations) {
		return do(op)
	}
	m := mutationQuota{client: client, quotas: h.quotas, img: h.Metadata.Image(), strict: true,
		env: metadata.Env{NowMillis: h.Now().UnixMilli(), NewUUID: metadata.RandomUUIDs(rand.Reader), NodeID: h.NodeID,
			Static: h.Static}}
	return m.create(op, do)
}

// autoCreate creates the topics that don't exist, if auto-creation is enabled, and returns the metadata image for the
// response. As in Kafka, a topic that can't be created is reported to the client as unknown. The cause is only logged.
// The exception are the colliding topics, whose names differ from others only in case: clients shouldn't wait for them.
func (h *Handlers) autoCreate(r *wire.Request, img *metadata.Image,
	names []string) (_ *metadata.Image, colliding map[string]bool) {
	if !img.AutoCreatesTopics(h.settings.autoCreateTopics) {
		return img, nil
	}

	var op metadata.CreateTopics
	for _, name := range names {
		switch {
		case img.Topic(name) != nil, name == metadata.ClusterMetadataTopic, metadata.CheckTopicName(name) != nil:
		case name == h.SchemasTopic.Name: // with the broker's defaults, a restored copy would lose schemas
			op.Topics = append(op.Topics, h.SchemasTopic)
		default:
			op.Topics = append(op.Topics, h.newTopic(name, img))
		}
	}
	if len(op.Topics) == 0 {
		return img, nil
	}

	result, err := h.autoCreateFor(quotaClient(r), maxAdminWait, op)
	if err != nil {
		h.Log.Warn("failed to auto-create topics", "topics", len(op.Topics), "error", err)
		return h.Metadata.Image(), nil
	}

	colliding = map[string]bool{}
	for _, t := range result.([]metadata.CreatedTopic) {
		h.logCreated(t, "on first use")
		if t.Err == nil && h.AutoCreated != nil {
			h.AutoCreated(t.Name, r.ClientID)
		}
		colliding[t.Name] = t.Err.IsCaseCollision()
	}
	return h.Metadata.Image(), colliding
}

// newTopic returns the definition of an auto-created topic. As in Kafka, auto-created topics use this broker's
// defaults, whereas topics created with CreateTopics use the controller's defaults, which may differ.
func (h *Handlers) newTopic(name string, img *metadata.Image) metadata.NewTopic {
	if t, internal := metadata.InternalTopic(name, h.Static, img); internal {
		return t
	}
	t := metadata.NewTopic{Name: name, Partitions: -1, ReplicationFactor: -1, ClampReplicas: h.ClampReplicas}
	static := img.WithOverrides(h.Static)
	if static.IsSet("num.partitions") {
		t.Partitions = int32(static.Int("num.partitions"))
	}
	if static.IsSet("default.replication.factor") {
		t.ReplicationFactor = int16(static.Int("default.replication.factor"))
	}
	return t
}

// logCreated logs the result of a topic creation, unless the topic already existed. how describes what triggered the
// creation.
func (h *Handlers) logCreated(t metadata.CreatedTopic, how string) {
	switch {
	case t.Err != nil && t.Err.Kafka == kerr.TopicAlreadyExists:
	case t.Err.IsCaseCollision():
		h.Log.Warn("failed to create topic", "how", how, "topic", t.Name, "error", t.Err)
	case t.Err != nil:
		h.Log.Debug("failed to create topic", "how", how, "topic", t.Name, "error", t.Err)
	default:
		h.Log.Info("topic created", "how", how, "topic", t.Name, "partitions", t.Partitions, "replicas", t.Replicas)
		if t.Clamped > 0 {
			h.Log.Info("reduced the topic's replication factor to the number of brokers", "topic", t.Name,
				"requested", t.Clamped, "replicas", t.Replicas)
		}
	}
}
