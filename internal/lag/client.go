package lag

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/listoffsets"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/base/unread"
)

// Brokers is a client's way to a cluster.
type Brokers interface {
	// Request sends a request to a broker, in the version that it has or in a later one.
	Request(ctx context.Context, node int32, r kmsg.Request) (kmsg.Response, error)
	// Nodes returns the IDs of the running brokers.
	Nodes() []int32
	Route(ID) Route
	Coordinator(ctx context.Context, group string) (node int32, err error)
	NowMillis() int64
}

// Route says how to reach a partition.
type Route struct {
	// Leader is negative if there is none.
	Leader  int32
	TopicID [16]byte
	// Unreadable is set if the client may not read the topic. It then doesn't try, because each denial would be a false
	// alarm in the broker's log.
	Unreadable bool
}

// Client is a Source that uses Kafka's protocol.
type Client struct{ Brokers }

// ask sends a request, and returns its response with the expected type.
func ask[R kmsg.Response](ctx context.Context, c Client, node int32, r kmsg.Request) (R, error) {
	response, err := c.Request(ctx, node, r)
	typed, _ := response.(R)
	return typed, err
}

// gather calls f concurrently for each node, and merges the results.
func gather[K comparable, V any](nodes []int32, f func(node int32) map[K]V) map[K]V {
	var mu sync.Mutex
	var running sync.WaitGroup
	all := map[K]V{}
	for _, node := range nodes {
		running.Go(func() {
			found := f(node)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(all, found)
		})
	}
	running.Wait()
	return all
}

// fromLeaders is gather for the leaders of partitions.
func fromLeaders[V any](c Client, ids []ID, f func(node int32, led []ID) map[ID]V) map[ID]V {
	led := map[int32][]ID{}
	for _, id := range ids {
		if node := c.Route(id).Leader; node >= 0 {
			led[node] = append(led[node], id)
		}
	}
	return gather(slices.Collect(maps.Keys(led)), func(node int32) map[ID]V { return f(node, led[node]) })
}

// listOffsets returns a result for each partition that has a leader.
func (c Client) listOffsets(ctx context.Context, ids []ID, template listoffsets.Query) map[ID]listoffsets.Result {
	return fromLeaders(c, ids, func(node int32, led []ID) map[ID]listoffsets.Result {
		query := template
		for _, id := range led {
			query.Partitions = append(query.Partitions, listoffsets.Partition(id))
		}
		results := query.Results(c.Request(ctx, node, query.Request()))

		found := make(map[ID]listoffsets.Result, len(led))
		for _, id := range led {
			r := results[listoffsets.Partition(id)]
			isTooOldForTiers := query.Timestamp == offsetspec.EarliestLocal && r.Version < query.Version()
			if r.Version > 0 && isTooOldForTiers && !errors.Is(r.Err, listoffsets.ErrOmitted) {
				r.Offset, r.Err = 0, nil
			}
			found[id] = r
		}
		return found
	})
}

func offsetsIn(results map[ID]listoffsets.Result) map[ID]int64 {
	offsets := make(map[ID]int64, len(results))
	for id, r := range results {
		if r.Err == nil {
			offsets[id] = r.Offset
		}
	}
	return offsets
}

// StableOffsets implements Source.
func (c Client) StableOffsets(ctx context.Context, ids []ID) map[ID]int64 {
	return offsetsIn(c.listOffsets(ctx, ids, listoffsets.Query{Timestamp: offsetspec.Latest, ReadCommitted: true}))
}

// LocalStarts implements Source.
func (c Client) LocalStarts(ctx context.Context, ids []ID) map[ID]int64 {
	return offsetsIn(c.listOffsets(ctx, ids, listoffsets.Query{Timestamp: offsetspec.EarliestLocal}))
}

// OffsetsAfter implements Source.
func (c Client) OffsetsAfter(ctx context.Context, ids []ID, millis int64) map[ID]int64 {
	return offsetsIn(c.listOffsets(ctx, ids, listoffsets.Query{Timestamp: millis}))
}

// OpenTransactions implements Source.
func (c Client) OpenTransactions(ctx context.Context, ids []ID) map[ID][]OpenTransaction {
	readable := slices.DeleteFunc(slices.Clone(ids), func(id ID) bool { return c.Route(id).Unreadable })
	return fromLeaders(c, readable, func(node int32, led []ID) map[ID][]OpenTransaction {
		byTopic := map[string][]int32{}
		for _, id := range led {
			byTopic[id.Topic] = append(byTopic[id.Topic], id.Partition)
		}
		request := kmsg.NewPtrDescribeProducersRequest()
		for topic, partitions := range byTopic {
			request.Topics = append(request.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: partitions})
		}
		response, err := ask[*kmsg.DescribeProducersResponse](ctx, c, node, request)
		if err != nil {
			return nil
		}

		found := map[ID][]OpenTransaction{}
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					found[ID{t.Topic, p.Partition}] = openAmong(p.ActiveProducers)
				}
			}
		}
		return found
	})
}

func openAmong(producers []kmsg.DescribeProducersResponseTopicPartitionActiveProducer) (open []OpenTransaction) {
	for _, p := range producers {
		if p.CurrentTxnStartOffset >= 0 {
			open = append(open, OpenTransaction{Offset: p.CurrentTxnStartOffset, ProducerID: p.ProducerID})
		}
	}
	return open
}

// Transactions implements Source.
func (c Client) Transactions(ctx context.Context, producerIDs []int64) map[int64]Described {
	return gather(c.Nodes(), func(node int32) map[int64]Described {
		list := kmsg.NewPtrListTransactionsRequest()
		list.ProducerIDFilters = producerIDs
		listed, err := ask[*kmsg.ListTransactionsResponse](ctx, c, node, list)
		if err != nil || len(listed.TransactionStates) == 0 {
			return nil
		}
		describe := kmsg.NewPtrDescribeTransactionsRequest()
		for _, t := range listed.TransactionStates {
			describe.TransactionalIDs = append(describe.TransactionalIDs, t.TransactionalID)
		}
		described, err := ask[*kmsg.DescribeTransactionsResponse](ctx, c, node, describe)
		if err != nil {
			return nil
		}

		found := map[int64]Described{}
		for _, t := range described.TransactionStates {
			if t.ErrorCode != 0 || t.State != "Ongoing" {
				continue
			}
			d := Described{ID: t.TransactionalID, StartMillis: t.StartTimestamp}
			for _, topic := range t.Topics {
				for _, n := range topic.Partitions {
					d.Partitions = append(d.Partitions, ID{topic.Topic, n})
				}
			}
			found[t.ProducerID] = d
		}
		return found
	})
}

// Activity implements Source.
func (c Client) Activity(ctx context.Context, group string) groups.Activity {
	node, err := c.Coordinator(ctx, group)
	if err != nil {
		return groups.Activity{}
	}
	response, err := ask[*kmsg.DescribeGroupsResponse](ctx, c, node, groups.ActivityRequest(group))
	if err != nil {
		return groups.Activity{}
	}
	return groups.ActivityIn(response)
}

// Fetch implements Source. After an error, Next is the requested offset.
func (c Client) Fetch(ctx context.Context, id ID, f unread.Fetch) (unread.Fetched, error) {
	nothing := unread.Fetched{Next: f.Offset}
	p, err := c.fetch(ctx, id, f)
	if err != nil {
		return nothing, err
	}
	if len(p.RecordBatches) > 0 {
		got, err := FirstRecord(p, f.Offset)
		if err != nil {
			return nothing, err
		}
		return got, nil
	}

	end := p.HighWatermark
	if f.ReadCommitted {
		end = p.LastStableOffset
	}
	if end <= f.Offset {
		return nothing, nil
	}
	// The fetch was empty. That proves a gap only if the offset is in the broker's local log, because a read from tiered
	// storage is also empty if the store is slow or its quota is exceeded.
	localStart, hasLeader := c.listOffsets(ctx, []ID{id}, listoffsets.Query{Timestamp: offsetspec.EarliestLocal})[id]
	if !hasLeader || localStart.Err != nil || f.Offset < localStart.Offset {
		return nothing, localStart.Err
	}
	return unread.Fetched{Next: end}, nil
}

func (c Client) fetch(ctx context.Context, id ID, f unread.Fetch) (*kmsg.FetchResponseTopicPartition, error) {
	route := c.Route(id)
	if route.Unreadable {
		return nil, kerr.TopicAuthorizationFailed
	}
	if route.Leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}

	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = id.Partition, f.Offset, f.MaxBytes
	request := kmsg.NewPtrFetchRequest()
	request.Version = 12
	request.ReplicaID = -1
	request.Topics = []kmsg.FetchRequestTopic{{Topic: id.Topic, TopicID: route.TopicID,
		Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	if f.ReadCommitted {
		request.IsolationLevel = 1
	}
	response, err := ask[*kmsg.FetchResponse](ctx, c, route.Leader, request)
	if err != nil {
		return nil, err
	}

	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return nil, cmp.Or(kerr.ErrorForCode(response.ErrorCode), error(kerr.UnknownServerError))
	}
	row := &response.Topics[0].Partitions[0]
	return row, kerr.ErrorForCode(row.ErrorCode)
}
