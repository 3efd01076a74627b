package status

import (
	"github.com/kbroker/kbroker/cluster/metadata"
)

// metricsOwner decides which broker exports a partition's metrics, so that a sum over all brokers counts the partition
// once. The owner is the partition's leader or, if there is no leader, the first active broker. Brokers that have the
// same metadata agree on the owner.
type metricsOwner struct {
	img         *metadata.Image
	self, first int32
}

func newMetricsOwner(img *metadata.Image, self int32) metricsOwner {
	o := metricsOwner{img: img, self: self, first: self}
	for _, b := range img.Brokers() {
		if !b.Fenced {
			o.first = b.ID
			break
		}
	}
	return o
}

// elsewhere reports whether another broker exports the partition's metrics.
func (o metricsOwner) elsewhere(p *metadata.PartitionInfo) bool {
	if leader := o.img.Broker(p.Leader); leader != nil && !leader.Fenced {
		return p.Leader != o.self
	}
	return o.first != o.self
}
