package broker

import (
	"context"

	"github.com/kbroker/kbroker/internal/auth/firstusers"
	"github.com/kbroker/kbroker/internal/broker/security"
)

// SetScramUser creates or replaces a user's SCRAM credential, without a client that would have to authenticate. The
// broker must be ready.
func (b *Broker) SetScramUser(ctx context.Context, u firstusers.User) error {
	return security.FirstUsers{Node: b.current.Load().node}.Set(ctx, u)
}
