package lookup

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/listoffsets"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
)

// probeBytes is the fetch size used to find a partition's next record. A larger batch is still returned in full.
const probeBytes = 64 << 10

// NextRecord returns the first offset, at or after the given one, that may hold a record. Compaction and aborted
// transactions leave gaps, which a consumer skips silently. If a partition ends with such a gap, a consumer needs
// NextRecord to tell that no more records will arrive before the end offset.
func NextRecord(ctx context.Context, client *kgo.Client, t kadm.TopicDetail, partition int32, at int64,
	committed bool) (int64, error) {
	if t.Partitions[partition].Leader < 0 {
		return at, kerr.LeaderNotAvailable
	}
	request, topic, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	o := kgo.ProcessFetchPartitionOpts{Offset: at}
	if committed {
		request.IsolationLevel, o.IsolationLevel = 1, kgo.ReadCommitted()
	}
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, at, probeBytes
	topic.Topic, topic.TopicID, topic.Partitions = t.Topic, t.ID, append(topic.Partitions, p)
	request.Topics = append(request.Topics, topic)
	leader := client.Broker(int(t.Partitions[partition].Leader))
	response, err := request.RequestWith(ctx, leader)
	if err != nil {
		return at, err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return at, cmp.Or(kerr.ErrorForCode(response.ErrorCode), error(kerr.UnknownServerError))
	}
	row := &response.Topics[0].Partitions[0]
	fetched, next := kgo.ProcessFetchPartition(o, row, kgo.DefaultDecompressor(), nil)
	switch {
	case fetched.Err != nil:
		return at, fetched.Err
	case len(fetched.Records) > 0:
		return fetched.Records[0].Offset, nil
	case len(row.RecordBatches) > 0:
		return next, nil
	}
	end := row.HighWatermark
	if committed {
		end = row.LastStableOffset
	}
	if end <= at {
		return at, nil
	}
	// The fetch was empty. That proves a gap only if the offset is in the broker's local log, because a read from tiered
	// storage is also empty if the store is slow or its quota is exceeded.
	localStart, err := localLogStart(ctx, leader, t.Topic, partition)
	if err != nil || at < localStart {
		return at, err
	}
	return end, nil
}

// localLogStart returns the first offset on the leader's disk, or -1 if the broker is too old to have tiered storage.
func localLogStart(ctx context.Context, leader *kgo.Broker, topic string, partition int32) (int64, error) {
	id := listoffsets.Partition{Topic: topic, Partition: partition}
	query := listoffsets.Query{Partitions: []listoffsets.Partition{id}, Timestamp: offsetspec.EarliestLocal}
	results, err := query.Send(ctx, leader)
	switch r := results[id]; {
	case err != nil || errors.Is(r.Err, listoffsets.ErrOmitted):
		return -1, r.Err
	case r.Version < query.Version():
		return -1, nil
	default:
		return r.Offset, r.Err
	}
}
