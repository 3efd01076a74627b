package handlers

import (
	"crypto/rand"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/quota"
)

// createFor creates topics that a client needs but didn't ask for, within its quota of changes (QUOTA-09). A topic for
// which it has no credit left is refused. As in Kafka, the client doesn't have to pause: it asks again anyway.
func (h *Handlers) createFor(client quota.Client, timeout time.Duration, op metadata.CreateTopics) (any, error) {
	do := func(op metadata.CreateTopics) (any, error) { return h.decideWithin(timeout, op) }
	if !h.quotas.Limits(quota.Mutations) {
		return do(op)
	}
	m := mutations{client: client, quotas: h.quotas, img: h.Metadata.Image(), strict: true,
		env: metadata.Env{NowMillis: h.Now().UnixMilli(), NewUUID: metadata.RandomUUIDs(rand.Reader), NodeID: h.NodeID,
			Static: h.Static}}
	return m.create(op, do)
}
