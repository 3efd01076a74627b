package quorum

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// mayStop reports whether a broker's controlled shutdown is complete.
func (s *supervisor) mayStop(img *metadata.Image, info *metadata.BrokerInfo, b *brokerSession) bool {
	if info.Fenced || !s.othersCanLead(img, info.ID) {
		return true // it leads nothing, or no broker could take over
	}
	if !info.Draining {
		return false // DrainBroker isn't committed yet
	}
	if s.at-b.drainFrom >= drainTimeoutMillis {
		return true
	}

	if !s.drained(img, info.ID, b) || slices.Contains(s.voters.awaitingThird, info.ID) {
		return false
	}
	if s.voters.handoverPending(s, img) {
		return false
	}
	// If the broker is this controller and another voter can take over, it must hand over first. The next controller then
	// approves the shutdown.
	mustHandOver := info.ID == s.cfg.NodeID && s.voters.canTransferLeader
	return !mustHandOver
}

// drained reports whether a broker in controlled shutdown no longer leads any partition, and all active brokers have
// applied that change.
func (s *supervisor) drained(img *metadata.Image, id int32, b *brokerSession) bool {
	if b.drainedAt == 0 {
		if leadsAnything(img, id) {
			return false
		}
		b.drainedAt = max(img.Index, 1)
	}

	for _, other := range img.Brokers() {
		if other.ID != id && other.Active() && s.brokers[other.ID].applied < b.drainedAt {
			return false
		}
	}
	return true
}

func leadsAnything(img *metadata.Image, id int32) bool {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Leader == id {
				return true
			}
		}
	}
	return false
}
