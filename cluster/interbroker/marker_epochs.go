package interbroker

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// markerEpochsTag identifies a tagged field that kbroker adds to the topics of a WriteTxnMarkers request. It has the
// leader epoch of each partition, in four bytes. Older brokers skip it.
const markerEpochsTag = 19_645

// SetMarkerEpochs adds the leader epochs that the sender knows, in the order of the topic's partitions.
func SetMarkerEpochs(t *kmsg.WriteTxnMarkersRequestMarkerTopic, epochs []int32) {
	b := make([]byte, 0, 4*len(epochs))
	for _, epoch := range epochs {
		b = binary.BigEndian.AppendUint32(b, uint32(epoch))
	}
	t.UnknownTags.Set(markerEpochsTag, b)
}

// MarkerEpoch returns what SetMarkerEpochs has added for the topic's i-th partition, or nil.
func MarkerEpoch(t *kmsg.WriteTxnMarkersRequestMarkerTopic, i int) (epoch *int32) {
	t.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == markerEpochsTag && len(value) == 4*len(t.Partitions) {
			epoch = new(int32(binary.BigEndian.Uint32(value[4*i:])))
		}
	})
	return epoch
}
