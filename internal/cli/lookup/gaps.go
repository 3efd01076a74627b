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
	"github.com/kbroker/kbroker/internal/base/unread"
)

// probeBytes is the fetch size used to find a partition's next record. A larger batch is still returned in full.
const probeBytes = 64 << 10

// NextRecord returns the first offset, at or after the given one, that may hold a record. Compaction and aborted
// transactions leave gaps, which a consumer skips silently. If a partition ends with such a gap, a consumer needs
// NextRecord to tell that no more records will arrive before the end offset.
func NextRecord(ctx context.Context, client *kgo.Client, t kadm.TopicDetail, partition int32, at int64,
	committed bool) (int64, error) {
	got, err := probe(ctx, client, t, partition, unread.Fetch{Offset: at, MaxBytes: probeBytes, ReadCommitted: committed})
	return got.Next, err
}

// probe sends one fetch in search of a record. After an error, Next is the requested offset.
func probe(ctx context.Context, client *kgo.Client, t kadm.TopicDetail, partition int32,
	f unread.Fetch) (unread.Fetched, error) {
	at, committed := f.Offset, f.ReadCommitted
	nothing := unread.Fetched{Next: at}
	if t.Partitions[partition].Leader < 0 {
		return nothing, kerr.LeaderNotAvailable
	}
	request, topic, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	o := kgo.ProcessFetchPartitionOpts{Offset: at}
	if committed {
		request.IsolationLevel, o.IsolationLevel = 1, kgo.ReadCommitted()
	}
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, at, f.MaxBytes
	topic.Topic, topic.TopicID, topic.Partitions = t.Topic, t.ID, append(topic.Partitions, p)
	request.Topics = append(request.Topics, topic)
	leader := client.Broker(int(t.Partitions[partition].Leader))
	response, err := request.RequestWith(ctx, leader)
	if err != nil {
		return nothing, err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return nothing, cmp.Or(kerr.ErrorForCode(response.ErrorCode), error(kerr.UnknownServerError))
	}
	row := &response.Topics[0].Partitions[0]
	fetched, next := kgo.ProcessFetchPartition(o, row, kgo.DefaultDecompressor(), nil)
	switch {
	case fetched.Err != nil:
		return nothing, fetched.Err
	case len(fetched.Records) > 0:
		return unread.Fetched{Next: fetched.Records[0].Offset, HasRecord: true, Bytes: len(row.RecordBatches)}, nil
	case len(row.RecordBatches) > 0:
		return unread.Fetched{Next: next, Bytes: len(row.RecordBatches)}, nil
	}
	end := row.HighWatermark
	if committed {
		end = row.LastStableOffset
	}
	if end <= at {
		return nothing, nil
	}
	// The fetch was empty. That proves a gap only if the offset is in the broker's local log, because a read from tiered
	// storage is also empty if the store is slow or its quota is exceeded.
	localStart, err := localLogStart(ctx, leader, t.Topic, partition)
	if err != nil || at < localStart {
		return nothing, err
	}
	return unread.Fetched{Next: end}, nil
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
