package control

import (
	"maps"
	"slices"
	"sync"

	"github.com/kbroker/kbroker/internal/txncoord"
)

// MaxFormerProducers is the maximum number of transactional IDs that are remembered across a reset.
const MaxFormerProducers = 10_000

// expiredProducers holds the transactional IDs that expired while the clock was advanced. Their producers may still be
// running, and the next reset, which undoes the advance, lets them continue. The zero value is empty.
type expiredProducers struct {
	mu   sync.Mutex
	byID map[string]txncoord.Owner
}

// note adds the IDs that existed before an advance, and don't exist after it.
func (e *expiredProducers) note(before, after map[string]txncoord.Owner) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byID == nil {
		e.byID = map[string]txncoord.Owner{}
	}
	for id, o := range before {
		_, isLive := after[id]
		_, isKnown := e.byID[id]
		fits := isKnown || len(e.byID) < MaxFormerProducers
		if !isLive && fits {
			e.byID[id] = o
		}
	}
}

// ExpiredProducers lists the producers whose transactional IDs an advance of the clock has expired.
func (c *Control) ExpiredProducers() []txncoord.Owner {
	c.expired.mu.Lock()
	defer c.expired.mu.Unlock()
	return slices.Collect(maps.Values(c.expired.byID))
}

// ForgetExpiredProducers empties the list of ExpiredProducers. It is called after a reset.
func (c *Control) ForgetExpiredProducers() {
	c.expired.mu.Lock()
	defer c.expired.mu.Unlock()
	c.expired.byID = nil
}

// liveProducers returns the producer of each transactional ID that a running coordinator has.
func (c *Control) liveProducers() map[string]txncoord.Owner {
	all := map[string]txncoord.Owner{}
	for _, b := range c.cfg.Brokers() {
		runtime := b.Transactions().Runtime()
		for _, partition := range runtime.Partitions() {
			// An error means that the shard is moving to another broker.
			_ = runtime.Inspect(partition, func(s *txncoord.Shard) {
				for _, o := range s.Owners() {
					all[o.TransactionalID] = o
				}
			})
		}
	}
	return all
}
