package lookup

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/offsets"
)

// OffsetRange returns a partition's range from the results of two ListOffsets requests. It fails if either result has
// no offset for the partition.
func OffsetRange(starts, ends kadm.ListedOffsets, topic string, partition int32) (r offsets.Range, err error) {
	if r.Start, err = ListedOffset(starts, topic, partition); err == nil {
		r.End, err = ListedOffset(ends, topic, partition)
	}
	return r, err
}

// ListedOffset returns a partition's offset from the result of a ListOffsets request, or the partition's error.
func ListedOffset(listed kadm.ListedOffsets, topic string, partition int32) (int64, error) {
	o, ok := listed.Lookup(topic, partition)
	if !ok {
		o.Err = kerr.UnknownTopicOrPartition
	}
	if o.Err != nil {
		return 0, fmt.Errorf("cannot list the offsets of partition %d of %s: %w", partition, topic, o.Err)
	}
	return o.Offset, nil
}
