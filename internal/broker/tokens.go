package broker

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth/tokens"
	"github.com/kbroker/kbroker/internal/base/clock"
)

// newTokens returns the delegation token store, or nil if no secret key is configured.
func (b *state) newTokens() *tokens.Index {
	key := b.cfg.Static.String("delegation.token.secret.key")
	if key == "" {
		return nil
	}
	index := tokens.NewIndex(key)
	b.node.Subscribe(index.ApplyDelta)
	interval := b.cfg.Static.Long("delegation.token.expiry.check.interval.ms")
	every := time.Duration(min(interval, maxTokenInterval)) * time.Millisecond
	b.tokenRounds = b.options.Clock.Rounds(every, every, func(wallMillis int64) bool {
		return b.node.Image().ExpiredTokens(wallMillis) > 0
	})
	return index
}

// maxTokenInterval is the longest interval between checks for expired tokens, in milliseconds.
const maxTokenInterval = 7 * 24 * 3600 * 1000

// removeExpiredTokens periodically removes expired tokens until ctx is done. Every broker does this; removing a token
// twice is harmless.
func (b *state) removeExpiredTokens(ctx context.Context) error {
	rounds := b.tokenRounds
	defer rounds.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-rounds.C:
			expired := b.node.Image().ExpiredTokens(b.options.Clock.NowMillis())
			if expired > 0 {
				if _, err := b.node.Do(ctx, metadata.RemoveExpiredTokens{}); err != nil && ctx.Err() == nil {
					b.log.Warn("failed to remove expired delegation tokens", "error", err)
				}
			}
			// When a test advances the clock, the control API reports how many tokens expired. Only the active controller adds
			// to that count, so that each token is counted once.
			if b.node.Quorum().LeaderID == b.cfg.NodeID {
				b.options.Clock.RecordDue(clock.Due{TokensExpired: expired})
			}
			rounds.EndRound(expired > 0)
		}
	}
}
