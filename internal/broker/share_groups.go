package broker

import (
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/storage"
)

// serveShareGroups enables share groups in the group coordinator, by giving it access to the share coordinator and to
// log end offsets.
func (b *state) serveShareGroups() {
	b.groups.ServeShareGroups(groupcoord.ShareDeps{States: &b.shareStates, EndOffsets: b.endOffsets})
}

// endOffsets looks up the end offsets of partitions as consumers see them, on this broker or on others. Partitions
// whose leader doesn't respond in time are omitted.
func (b *state) endOffsets(partitions []storage.TopicPartition, done func(map[storage.TopicPartition]int64)) {
	ends := make(map[storage.TopicPartition]int64, len(partitions))
	var elsewhere []httpapi.PartitionID
	for _, tp := range partitions {
		p, err := b.node.Partition(tp.Topic, tp.Partition)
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
		for id, end := range b.remoteEndOffsets(elsewhere) {
			ends[storage.TopicPartition{Topic: id.Topic, Partition: id.Partition}] = end
		}
		done(ends)
	}()
}
