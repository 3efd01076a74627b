package broker

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/listoffsets"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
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
	return s.remoteOffsets(partitions, offsetspec.Latest)
}

// remoteLogStarts is like remoteEndOffsets, for log start offsets.
func (s *state) remoteLogStarts(partitions []httpapi.PartitionID) map[httpapi.PartitionID]int64 {
	return s.remoteOffsets(partitions, offsetspec.Earliest)
}

func (s *state) remoteOffsets(partitions []httpapi.PartitionID, at int64) map[httpapi.PartitionID]int64 {
	found := map[httpapi.PartitionID]int64{}
	if !s.broker.up.Load() || s.membership == nil {
		return found
	}
	byLeader := map[int32][]listoffsets.Partition{}
	for _, id := range partitions {
		if leader, ok := s.leaderOf(storage.TopicPartition{Topic: id.Topic, Partition: id.Partition}); ok && leader >= 0 &&
			leader != s.broker.cfg.NodeID {
			byLeader[leader] = append(byLeader[leader], listoffsets.Partition(id))
		}
	}
	var mu sync.Mutex
	var responses sync.WaitGroup
	for leader, ids := range byLeader {
		responses.Add(1)
		query := listoffsets.Query{Partitions: ids, Timestamp: at}
		s.queries.Request(leader, query.Request(), func(resp kmsg.Response, err error) {
			defer responses.Done()
			mu.Lock()
			defer mu.Unlock()
			for id, r := range query.Results(resp, err) {
				if r.Err == nil && r.Offset >= 0 {
					found[httpapi.PartitionID(id)] = r.Offset
				}
			}
		})
	}
	responses.Wait()
	return found
}
