package handlers

import "context"

// EnsureInternalTopic creates the internal topic of a coordinator if it doesn't exist.
func (h *Handlers) EnsureInternalTopic(ctx context.Context, name string) error {
	_, err := h.ensureInternalTopic(ctx, name)
	return err
}
