package broker

import (
	"maps"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/storage"
)

// endOffsets looks up the end offsets of partitions as consumers see them, on this broker or on others. Partitions
// whose leader doesn't respond in time are omitted.
func (s *state) endOffsets(partitions []storage.TopicPartition, done func(map[storage.TopicPartition]int64)) {
	ends := make(map[storage.TopicPartition]int64, len(partitions))
	var elsewhere []httpapi.PartitionID
	for _, tp := range partitions {
		p, err := s.node.Partition(tp.Topic, tp.Partition)
		if err == nil && p.Serving() == nil && p.OffsetsKnown() == nil {
			_, ends[tp], _ = p.Offsets()
		} else {
			elsewhere = append(elsewhere, httpapi.PartitionID{Topic: tp.Topic, Partition: tp.Partition})
		}
	}
	if len(elsewhere) == 0 {
		done(ends)
		return
	}
	go func() {
		for id, end := range s.remoteEndOffsets(elsewhere) {
			ends[storage.TopicPartition{Topic: id.Topic, Partition: id.Partition}] = end
		}
		done(ends)
	}()
}

// remoteEndOffsets queries other brokers for the high watermarks of the partitions that they lead, in order to compute
// the lag of this broker's groups. Partitions whose leader doesn't respond in time are omitted.
func (s *state) remoteEndOffsets(partitions []httpapi.PartitionID) map[httpapi.PartitionID]int64 {
	return s.remoteOffsets(partitions, latestTimestamp)
}

// remoteLogStarts is like remoteEndOffsets, for log start offsets.
func (s *state) remoteLogStarts(partitions []httpapi.PartitionID) map[httpapi.PartitionID]int64 {
	return s.remoteOffsets(partitions, earliestTimestamp)
}

// The ListOffsets timestamps for the end and the start of a log.
const latestTimestamp, earliestTimestamp = -1, -2

func (s *state) remoteOffsets(partitions []httpapi.PartitionID, at int64) map[httpapi.PartitionID]int64 {
	found := map[httpapi.PartitionID]int64{}
	if !s.broker.up.Load() || s.membership == nil {
		return found
	}
	byLeader := map[int32][]httpapi.PartitionID{}
	for _, id := range partitions {
		if leader, ok := s.leaderOf(storage.TopicPartition{Topic: id.Topic, Partition: id.Partition}); ok && leader >= 0 &&
			leader != s.broker.cfg.NodeID {
			byLeader[leader] = append(byLeader[leader], id)
		}
	}
	var mu sync.Mutex
	var responses sync.WaitGroup
	for leader, ids := range byLeader {
		responses.Add(1)
		s.queries.Request(leader, listRemoteOffsets(ids, at), func(r kmsg.Response, err error) {
			defer responses.Done()
			if resp, ok := r.(*kmsg.ListOffsetsResponse); ok && err == nil {
				mu.Lock()
				defer mu.Unlock()
				maps.Copy(found, offsetsByPartition(resp))
			}
		})
	}
	responses.Wait()
	return found
}

// listOffsetsVersion is the version of the ListOffsets requests to other brokers. They need no feature of a later
// version.
const listOffsetsVersion = 7

func listRemoteOffsets(partitions []httpapi.PartitionID, timestamp int64) *kmsg.ListOffsetsRequest {
	r := kmsg.NewPtrListOffsetsRequest()
	r.Version, r.ReplicaID = listOffsetsVersion, -1
	at := map[string]int{}
	for _, id := range partitions {
		i, ok := at[id.Topic]
		if !ok {
			i = len(r.Topics)
			at[id.Topic] = i
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = id.Topic
			r.Topics = append(r.Topics, t)
		}
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = id.Partition, timestamp
		r.Topics[i].Partitions = append(r.Topics[i].Partitions, p)
	}
	return r
}

func offsetsByPartition(r *kmsg.ListOffsetsResponse) map[httpapi.PartitionID]int64 {
	ends := map[httpapi.PartitionID]int64{}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Offset >= 0 {
				ends[httpapi.PartitionID{Topic: t.Topic, Partition: p.Partition}] = p.Offset
			}
		}
	}
	return ends
}
