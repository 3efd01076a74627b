package handlers

import (
	"crypto/rand"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/quota"
)

// autoCreateFor auto-creates topics for a client. It skips the topics that a cluster link mirrors or may mirror (see
// withoutLinkedTopics).
func (h *Handlers) autoCreateFor(client quota.Client, timeout time.Duration, op metadata.CreateTopics) (any, error) {
	if op.Topics = h.withoutLinkedTopics(op.Topics); len(op.Topics) == 0 {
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
