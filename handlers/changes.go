package handlers

import (
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/audit"
	"github.com/kbroker/kbroker/wire"
)

// actorOf returns who is responsible for a request. The console sends its users' requests over internal connections.
func actorOf(r *wire.Request) audit.Actor {
	if !r.Internal() {
		return audit.ActorOf(r.Conn.Session())
	}
	if principal, host, ok := interbroker.ActingUser(r.Body); ok {
		return audit.Actor{User: principal, Host: host}
	}
	return audit.Internal
}

// changesBy returns the log for the changes that a request makes.
func (h *Handlers) changesBy(r *wire.Request) audit.Changes {
	return audit.Changes{Log: h.Log, By: actorOf(r)}
}

// submitChange is like submitWithin, and logs who made the change if package audit covers the operation.
func (h *Handlers) submitChange(r *wire.Request, timeout time.Duration, op metadata.Operation) (any, error) {
	ctx, cancel := h.adminContext(timeout)
	defer cancel()
	return h.changesBy(r).Do(ctx, h.Metadata, op)
}
