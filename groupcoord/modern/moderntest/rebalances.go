package moderntest

import "github.com/kbroker/kbroker/groupcoord/modern"

// Rebalances collects the rebalances that have ended, for a scenario's command "rebalances".
type Rebalances []modern.Rebalance

// Add is a modern.Host.Rebalanced.
func (all *Rebalances) Add(r modern.Rebalance) { *all = append(*all, r) }

// Show emits an event for each rebalance that was added since the last call.
func (all *Rebalances) Show(event func(format string, args ...any)) {
	for _, r := range *all {
		event("%s %s: %q by %q, %s after %dms, generation=%d members=%d", r.Type, r.Group, r.Reason, r.Member, r.Result,
			r.DurationMillis, r.Generation, r.Members)
	}
	*all = nil
}
