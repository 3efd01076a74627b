package quota

import (
	"time"

	"github.com/kbroker/kbroker/internal/auth/quota/rate"
)

// credit is what a client may still change, as Kafka's TokenBucket counts it. It grows by the quota each second, up to
// what the quota allows in all windows together, with which it begins. It may be overdrawn once.
type credit struct {
	left  float64
	at    time.Duration // as of when
	known bool          // false: it is full
}

// refill adds the credit that has accrued since the last call.
func (c *credit) refill(w rate.Windows, perSecond float64, now time.Duration) {
	most := w.All().Seconds() * perSecond
	if !c.known {
		c.left, c.known = most, true
	} else {
		c.left = min(most, c.left+perSecond*(now-c.at).Seconds())
	}
	c.at = now
}

// wait returns when the credit isn't overdrawn any more.
func (c *credit) wait(perSecond float64) time.Duration {
	return rate.Seconds(max(0, -c.left/perSecond))
}
