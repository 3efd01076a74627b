package handlers

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// newTopicTimeout is how long a produce request waits for the metadata of a partition that this broker doesn't know.
const newTopicTimeout = 200 * time.Millisecond

// produceImage returns the metadata image to use for a produce request. In a cluster, a client can learn of a new
// partition from another broker before this broker does. This broker could then reject a producer's first batch, learn
// of the partition, and accept the second batch. Every retry of the first batch would fail as out of sequence. A
// request for an unknown partition therefore waits for the latest metadata.
func (h *Handlers) produceImage(r *wire.Request) *metadata.Image {
	img := h.Metadata.Image()
	if h.CatchUp == nil || hasAllPartitions(img, r) {
		return img
	}

	ctx, cancel := context.WithTimeout(h.Context, newTopicTimeout)
	defer cancel()
	_ = h.CatchUp(ctx) // on failure, the client gets UNKNOWN_TOPIC_OR_PARTITION
	return h.Metadata.Image()
}

// hasAllPartitions reports whether the image has all partitions of a produce request.
func hasAllPartitions(img *metadata.Image, r *wire.Request) bool {
	topics := r.Body.(*kmsg.ProduceRequest).Topics
	for i := range topics {
		t := &topics[i]
		var topic *metadata.TopicInfo
		if r.Version < produceTopicIDsSince {
			topic = img.Topic(t.Topic)
		} else {
			topic = img.TopicByID(t.TopicID)
		}
		if topic == nil {
			return false
		}
		for j := range t.Partitions {
			if int(t.Partitions[j].Partition) >= len(topic.Partitions) {
				return false
			}
		}
	}
	return true
}
