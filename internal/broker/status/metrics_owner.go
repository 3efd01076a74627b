package status

import (
	"github.com/kbroker/kbroker/cluster/metadata"
)

// metricsOwner decides which broker exports a partition's metrics, so that a sum over all brokers counts the partition
// once. The owner is the partition's leader or, if there is no leader, the first active broker. Brokers that have the
// same metadata agree on the owner.
type metricsOwner struct {
	availability
	first int32
}

func newMetricsOwner(a availability) metricsOwner {
	for _, b := range a.img.Brokers() {
		if a.active(b.ID) {
			return metricsOwner{availability: a, first: b.ID}
		}
	}
	return metricsOwner{availability: a, first: a.self}
}

// elsewhere reports whether another broker exports the partition's metrics.
func (o metricsOwner) elsewhere(p *metadata.PartitionInfo) bool {
	// This ignores leases, because the other brokers don't know that this one has lost its lease.
	if o.active(p.Leader) {
		return p.Leader != o.self
	}
	return o.first != o.self
}
