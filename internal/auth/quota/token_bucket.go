package quota

import (
	"time"

	"github.com/kbroker/kbroker/internal/auth/quota/rate"
)

// tokenBucket tracks a client's controller mutation quota, like Kafka's TokenBucket. The bucket starts full and refills
// at the quota rate. Its capacity is the quota multiplied by the total length of all windows. A request may take more
// tokens than are left, which makes the balance negative.
type tokenBucket struct {
	tokens      float64
	refilledAt  time.Duration // time of the last refill
	initialized bool          // false until first use, when the bucket starts out full
}

// refill adds the tokens that have accrued since the last call.
func (c *tokenBucket) refill(w rate.Windows, perSecond float64, now time.Duration) {
	most := w.All().Seconds() * perSecond
	if !c.initialized {
		c.tokens, c.initialized = most, true
	} else {
		c.tokens = min(most, c.tokens+perSecond*(now-c.refilledAt).Seconds())
	}
	c.refilledAt = now
}

// wait returns how long it takes for a negative balance to return to zero.
func (c *tokenBucket) wait(perSecond float64) time.Duration {
	return rate.Seconds(max(0, -c.tokens/perSecond))
}
