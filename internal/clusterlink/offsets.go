package clusterlink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// What ListOffsets takes in the place of a time.
const (
	latest   = -1
	earliest = -2
	newest   = -3 // the record with the largest timestamp
)

type partition = storage.TopicPartition

// listed is ListOffsets' answer for a partition.
type listed struct {
	offset, timestampMillis int64
	err                     error
}

// listing is a ListOffsets.
type listing struct {
	// partitions has the leader epoch that each is asked in; -1 for any.
	partitions map[partition]int32
	timestamp  int64
	committed  bool
}

// ask returns an answer for each partition.
func (l listing) ask(ctx context.Context, of kmsg.Requestor) map[partition]listed {
	found := make(map[partition]listed, len(l.partitions))
	if len(l.partitions) == 0 {
		return found
	}
	r := kmsg.NewPtrListOffsetsRequest()
	if r.Version, r.ReplicaID = 7, -1; l.committed {
		r.IsolationLevel = 1
	}
	for topic, numbers := range byTopic(l.partitions) {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = topic
		for _, n := range numbers {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp, p.CurrentLeaderEpoch = n, l.timestamp, l.partitions[partition{Topic: topic, Partition: n}]
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	resp, err := askInParts(ctx, of, r)
	for tp := range l.partitions {
		found[tp] = listed{err: errNoAnswer}
		if err != nil {
			found[tp] = listed{err: err}
		}
	}
	for _, part := range resp {
		for _, t := range part.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				found[partition{Topic: t.Topic, Partition: p.Partition}] = listed{p.Offset, p.Timestamp,
					kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}
	return found
}

var errNoAnswer = errors.New("the answer leaves it out")

// askInParts returns the answers that there are. A request to a whole source has one for each broker that it concerns,
// so that a broker or topic in trouble doesn't hide the others.
func askInParts(ctx context.Context, of kmsg.Requestor, r kmsg.Request) (parts []kmsg.Response, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	s, whole := of.(*source)
	if !whole {
		resp, err := of.Request(ctx, r)
		if err != nil {
			return nil, err
		}
		return []kmsg.Response{resp}, nil
	}
	c, err := s.connected(ctx)
	if err != nil {
		return nil, err
	}
	for _, shard := range c.RequestSharded(ctx, r) {
		if shard.Err != nil {
			err = shard.Err
		} else {
			parts = append(parts, shard.Resp)
		}
	}
	return parts, err
}

// byTopic returns the numbers of the partitions, sorted.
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

// partitionsOf returns all partitions that these topics have here, for a listing.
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

// ownBroker is a broker of this cluster.
type ownBroker struct {
	service *Service
	id      int32
}

// Request is part of kmsg.Requestor.
func (b ownBroker) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	if b.id < 0 {
		return nil, fmt.Errorf("no broker here leads it: %w", kerr.LeaderNotAvailable)
	}
	return b.service.Ask(ctx, b.id, r)
}

// byLeader groups partitions by the brokers that lead them here.
func (s *Service) byLeader(partitions map[partition]int32) map[ownBroker]map[partition]int32 {
	img, led := s.Node.Image(), map[ownBroker]map[partition]int32{}
	for tp, epoch := range partitions {
		leader := ownBroker{s, -1}
		if p := img.Partition(tp.Topic, tp.Partition); p != nil {
			leader.id = p.Leader
		}
		if led[leader] == nil {
			led[leader] = map[partition]int32{}
		}
		led[leader][tp] = epoch
	}
	return led
}

// listHere asks the leaders in this cluster.
func (s *Service) listHere(ctx context.Context, partitions map[partition]int32, timestamp int64) map[partition]listed {
	found := make(map[partition]listed, len(partitions))
	for leader, led := range s.byLeader(partitions) {
		maps.Copy(found, listing{partitions: led, timestamp: timestamp}.ask(ctx, leader))
	}
	return found
}
