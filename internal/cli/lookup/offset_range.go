package lookup

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/offsets"
)

// ErrorsByPartition takes the results of a ListOffsets request. If the request has failed for some partitions, as for
// one without a leader, it moves that error to those partitions, so that the offsets of the others can be used.
func ErrorsByPartition(listed kadm.ListedOffsets, err error) (kadm.ListedOffsets, error) {
	failed, ok := errors.AsType[*kadm.ShardErrors](err)
	if !ok {
		return listed, err
	}
	for _, shard := range failed.Errs {
		request, ok := shard.Req.(*kmsg.ListOffsetsRequest)
		if !ok || errors.Is(shard.Err, context.Canceled) {
			return listed, err
		}
		for _, t := range request.Topics {
			if listed[t.Topic] == nil {
				listed[t.Topic] = map[int32]kadm.ListedOffset{}
			}
			for _, p := range t.Partitions {
				listed[t.Topic][p.Partition] = kadm.ListedOffset{Topic: t.Topic, Partition: p.Partition, Err: shard.Err}
			}
		}
	}
	return listed, nil
}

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
