package clusterlink

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/listoffsets"
	"github.com/kbroker/kbroker/storage"
)

type partition = storage.TopicPartition

// listed is the result of ListOffsets for a partition.
type listed struct {
	offset, timestampMillis int64
	leaderEpoch             int32
	err                     error
}

// listOffsets is a ListOffsets request.
type listOffsets struct {
	// partitions holds the expected leader epoch of each partition; -1 for any.
	partitions    map[partition]int32
	timestamp     int64
	readCommitted bool
}

// send returns a result for each partition.
func (l listOffsets) send(ctx context.Context, to kmsg.Requestor) map[partition]listed {
	query := listoffsets.Query{Timestamp: l.timestamp, ReadCommitted: l.readCommitted,
		LeaderEpochs: make(map[listoffsets.Partition]int32, len(l.partitions))}
	for _, tp := range sortedPartitions(l.partitions) {
		query.Partitions = append(query.Partitions, listoffsets.Partition(tp))
		query.LeaderEpochs[listoffsets.Partition(tp)] = l.partitions[tp]
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if s, isCluster := to.(*source); isCluster {
		to = listoffsets.RequestorFunc(s.requestPartially)
	}
	results, _ := query.Send(ctx, to) // the results have the error
	found := make(map[partition]listed, len(results))
	for id, r := range results {
		found[partition(id)] = listed{r.Offset, r.TimestampMillis, r.LeaderEpoch, r.Err}
	}
	return found
}

var errOmitted = listoffsets.ErrOmitted

// requestPartially is like Request, but an error comes with the merged responses of the brokers that have responded.
func (s *source) requestPartially(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	c, err := s.connected(ctx)
	if err != nil {
		return nil, err
	}
	return c.Request(ctx, r)
}

// requestSharded sends a request to the source, and returns one result per broker, so that one failing broker or topic
// does not hide the results of the others.
func requestSharded(ctx context.Context, s *source, r kmsg.Request) []kgo.ResponseShard {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c, err := s.connected(ctx)
	if err != nil {
		return []kgo.ResponseShard{{Req: r, Err: err}}
	}
	return c.RequestSharded(ctx, r)
}

// byTopic returns the sorted partition numbers of each topic.
func byTopic[V any](partitions map[partition]V) map[string][]int32 {
	topics := map[string][]int32{}
	for tp := range partitions {
		topics[tp.Topic] = append(topics[tp.Topic], tp.Partition)
	}
	for _, numbers := range topics {
		slices.Sort(numbers)
	}
	return topics
}

func comparePartitions(a, b partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

func sortedPartitions[V any](partitions map[partition]V) []partition {
	return slices.SortedFunc(maps.Keys(partitions), comparePartitions)
}

// partitionsOf returns all partitions that the topics have in this cluster, in the format of listOffsets.partitions.
func partitionsOf(img *metadata.Image, topics []string) map[partition]int32 {
	all := map[partition]int32{}
	for _, name := range topics {
		if t := img.Topic(name); t != nil {
			for n := range t.Partitions {
				all[partition{Topic: name, Partition: int32(n)}] = -1
			}
		}
	}
	return all
}

// sourcePartitions is like partitionsOf, for the partitions that topics have at the source.
func sourcePartitions(topics map[string]sourceTopic) map[partition]int32 {
	all := map[partition]int32{}
	for name, t := range topics {
		for n := range t.leaders {
			all[partition{Topic: name, Partition: int32(n)}] = -1
		}
	}
	return all
}

// firstError returns the first per-partition error in offsets. The where argument names the cluster in the error
// message.
func firstError(offsets map[partition]listed, where string) error {
	for _, tp := range sortedPartitions(offsets) {
		if err := offsets[tp].err; err != nil {
			return fmt.Errorf("%v %s: %s", tp, where, describe(err))
		}
	}
	return nil
}

// localBroker is a broker of this cluster.
type localBroker struct {
	service *Service
	id      int32
}

// Request is part of kmsg.Requestor.
func (b localBroker) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	if b.id < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	return b.service.Request(ctx, b.id, r)
}

func (s *Service) leaderOf(tp partition) localBroker {
	if p := s.Node.Image().Partition(tp.Topic, tp.Partition); p != nil {
		return localBroker{s, p.Leader}
	}
	return localBroker{s, -1}
}

// byLeader groups partitions by their leaders in this cluster.
func (s *Service) byLeader(partitions map[partition]int32) map[localBroker]map[partition]int32 {
	led := map[localBroker]map[partition]int32{}
	for tp, epoch := range partitions {
		leader := s.leaderOf(tp)
		if led[leader] == nil {
			led[leader] = map[partition]int32{}
		}
		led[leader][tp] = epoch
	}
	return led
}

// listLocal sends ListOffsets to the partitions' leaders in this cluster.
func (s *Service) listLocal(ctx context.Context, partitions map[partition]int32, timestamp int64) map[partition]listed {
	found := make(map[partition]listed, len(partitions))
	for leader, led := range s.byLeader(partitions) {
		maps.Copy(found, listOffsets{partitions: led, timestamp: timestamp}.send(ctx, leader))
	}
	return found
}

// listSource sends ListOffsets to the source.
func (l *link) listSource(ctx context.Context, partitions map[partition]int32, timestamp int64) map[partition]listed {
	return listOffsets{partitions: partitions, timestamp: timestamp}.send(ctx, l.source)
}
