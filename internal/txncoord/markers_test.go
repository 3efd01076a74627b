package txncoord

import "github.com/kbroker/kbroker/internal/coord"

// WriteMarkers implements MarkersWriter.
func (x *fakeDeps) WriteMarkers(tps []TopicPartition, m coord.Marker, done func(tp TopicPartition, err error)) {
	for _, tp := range tps {
		x.WriteMarker(tp, m, func(err error) { done(tp, err) })
	}
}
