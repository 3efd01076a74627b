package security

import (
	"context"
	"log/slog"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/tokens"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/config"
)

// Tokens holds the delegation tokens, and removes the expired ones.
type Tokens struct {
	Index  *tokens.Index
	node   *cluster.Node
	rounds *clock.Rounds
	log    *slog.Logger
}

// NewTokens returns nil if no secret key is configured.
func NewTokens(static *config.Static, node *cluster.Node, log *slog.Logger) *Tokens {
	key := static.String("delegation.token.secret.key")
	if key == "" {
		return nil
	}
	index := tokens.NewIndex(key)
	node.Subscribe(index.ApplyDelta)
	interval := static.Long("delegation.token.expiry.check.interval.ms")
	every := time.Duration(min(interval, maxTokenInterval)) * time.Millisecond
	rounds := node.Clock().Rounds(every, every, func(wallMillis int64) bool {
		return node.Image().ExpiredTokens(wallMillis) > 0
	})
	return &Tokens{Index: index, node: node, rounds: rounds, log: log}
}

// maxTokenInterval is the longest interval between checks for expired tokens, in milliseconds.
const maxTokenInterval = 7 * 24 * 3600 * 1000

// RemoveExpired periodically removes expired tokens until ctx is done. Every broker does this; removing a token
// twice is harmless.
func (t *Tokens) RemoveExpired(ctx context.Context) error {
	rounds := t.rounds
	defer rounds.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-rounds.C:
			expired := t.node.Image().ExpiredTokens(t.node.Clock().NowMillis())
			if expired > 0 {
				if _, err := t.node.Do(ctx, metadata.RemoveExpiredTokens{}); err != nil && ctx.Err() == nil {
					t.log.Warn("failed to remove expired delegation tokens", "error", err)
				}
			}
			// When a test advances the clock, the control API reports how many tokens expired. Only the active controller adds
			// to that count, so that each token is counted once.
			if t.node.Quorum().LeaderID == t.node.NodeID() {
				t.node.Clock().RecordDue(clock.Due{TokensExpired: expired})
			}
			rounds.EndRound(expired > 0)
		}
	}
}
