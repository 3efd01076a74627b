package interbroker

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// markerEpochsTag identifies a tagged field that kbroker adds to a WriteTxnMarkers request. It has the leader epoch of
// each partition, in four bytes. Older brokers skip it.
const markerEpochsTag = 19_645

// SetMarkerEpochs adds the leader epochs that the sender knows, in the order in which the request lists the partitions.
func SetMarkerEpochs(r *kmsg.WriteTxnMarkersRequest, epochs []int32) {
	b := make([]byte, 0, 4*len(epochs))
	for _, epoch := range epochs {
		b = binary.BigEndian.AppendUint32(b, uint32(epoch))
	}
	r.UnknownTags.Set(markerEpochsTag, b)
}

// MarkerEpochs returns what SetMarkerEpochs has added to a request.
func MarkerEpochs(r *kmsg.WriteTxnMarkersRequest) (epochs []int32) {
	r.UnknownTags.Each(func(tag uint32, value []byte) {
		for ; tag == markerEpochsTag && len(value) >= 4; value = value[4:] {
			epochs = append(epochs, int32(binary.BigEndian.Uint32(value)))
		}
	})
	return epochs
}
