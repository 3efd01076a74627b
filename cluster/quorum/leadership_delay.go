package quorum

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// LeadershipDelay decides for how long a restarted broker leaves its partitions to the other brokers, because clients
// may still have its previous IP address cached. Its heartbeats report the delay, and the controller then omits the
// broker from automatic preferred leader elections, and from no other election.
//
// The delay applies only while a broker that has kept running during the restart leads one of this broker's partitions.
// Otherwise clients have no leader whose address is better known. There is no such broker in a cluster of one, at a
// first start, or after all brokers have restarted.
type LeadershipDelay struct {
	NodeID int32
	// Millis is the length of the delay, from the node's start. 0 disables it.
	Millis int64
	// StoredIndex is the last index that the node's metadata log had at its start, which is 0 at a first start.
	StoredIndex int64
}

// RemainingMillis returns for how much longer the delay applies at most, or 0 if it doesn't apply.
func (d LeadershipDelay) RemainingMillis(uptimeMillis int64, img *metadata.Image) int64 {
	if uptimeMillis >= d.Millis || !d.followsAny(img, d.keptRunning(img)) {
		return 0
	}
	return d.Millis - uptimeMillis
}

// keptRunning returns the other brokers that registered before this node stopped, and not again since then.
func (d LeadershipDelay) keptRunning(img *metadata.Image) (ids []int32) {
	for _, b := range img.Brokers() {
		if b.ID != d.NodeID && b.Epoch <= d.StoredIndex { // a broker epoch is the index of the registration
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// followsAny reports whether one of the brokers leads a partition of which this broker has a replica. The replica need
// not be the preferred one, because it can become the leader when the next broker stops.
func (d LeadershipDelay) followsAny(img *metadata.Image, brokers []int32) bool {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if slices.Contains(brokers, p.Leader) && slices.Contains(p.Replicas, d.NodeID) {
				return true
			}
		}
	}
	return false
}
