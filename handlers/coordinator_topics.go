package handlers

import (
	"context"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
)

// coordinatorTopic returns the internal topic of a coordinator for a request, which waits if the topic has to be
// created. It returns nil if that fails.
func (h *Handlers) coordinatorTopic(r *wire.Request, name string) *metadata.TopicInfo {
	if t := h.Metadata.Image().Topic(name); t != nil {
		return t
	}

	r.FlushResponses()
	ctx, cancel := context.WithTimeout(h.Context, internalTopicTimeout)
	defer cancel()
	t, err := h.ensureInternalTopic(ctx, name)
	if err != nil && h.Context.Err() == nil {
		h.Log.Warn("failed to create the coordinator's internal topic", "topic", name, "error", err)
	}
	return t
}

// EnsureInternalTopic creates the internal topic of a coordinator if it doesn't exist.
func (h *Handlers) EnsureInternalTopic(ctx context.Context, name string) error {
	_, err := h.ensureInternalTopic(ctx, name)
	return err
}
