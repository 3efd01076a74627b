package adopt

import (
	"path"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
)

const (
	// defaultOffsetsPartitions is the default of offsets.topic.num.partitions.
	defaultOffsetsPartitions = 50
	// maxInferredPartitions limits the search of fittingPartitionCount.
	maxInferredPartitions = 1000
)

// offsetsPartitionCount returns the partition count of __consumer_offsets for sources without metadata. Their
// directories give only a lower bound, and with a wrong count, groups would look for their offsets in other partitions.
func (r *run) offsetsPartitionCount(atLeast int32) int32 {
	partitionOf := map[string]int32{}
	for _, s := range r.sources {
		for tp := range s.partitions {
			if tp.Topic != metadata.ConsumerOffsetsTopic {
				continue
			}
			state := groupState{groups: map[string]bool{}, topics: map[string]storage.TopicID{}}
			if state.read(r.o.FS, path.Join(s.dir, tp.String())) != nil {
				continue // the import recovers or reports this log
			}
			for group := range state.groups {
				partitionOf[group] = tp.Partition
			}
		}
	}
	return fittingPartitionCount(partitionOf, atLeast)
}

// fittingPartitionCount returns a count that assigns each group to its partition, or atLeast if there is none.
func fittingPartitionCount(partitionOf map[string]int32, atLeast int32) int32 {
	fits := func(count int32) bool {
		for group, partition := range partitionOf {
			if coord.PartitionFor(group, count) != partition {
				return false
			}
		}
		return true
	}
	if !fits(atLeast) && atLeast < defaultOffsetsPartitions && fits(defaultOffsetsPartitions) {
		return defaultOffsetsPartitions
	}
	for count := atLeast; count <= maxInferredPartitions; count++ {
		if fits(count) {
			return count
		}
	}
	return atLeast
}
