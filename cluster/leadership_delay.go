package cluster

import (
	"time"

	"github.com/kbroker/kbroker/cluster/quorum"
)

// LeadershipDelay returns for how much longer this broker leaves its partitions to the other brokers after its restart,
// or 0. See quorum.LeadershipDelay.
func (n *Node) LeadershipDelay() time.Duration {
	delay := quorum.LeadershipDelay{
		NodeID:      n.cfg.NodeID,
		Millis:      n.cfg.LeadershipDelay.Milliseconds(),
		StoredIndex: n.storedIndex.Load(),
	}
	return time.Duration(delay.RemainingMillis(n.monotonicMillis(), n.Image())) * time.Millisecond
}
