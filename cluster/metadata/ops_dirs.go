package metadata

import (
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// DirectoryFailed reports which partitions of a broker are in a failed data directory (KIP-858). Their leadership moves
// to other replicas, or they go offline. The operation changes nothing if the broker has restarted since it sent the
// report.
type DirectoryFailed struct {
	BrokerID    int32
	BrokerEpoch int64
	Partitions  []storage.TopicPartition
}

// Decide returns the records of the partitions that change.
func (op DirectoryFailed) Decide(img *Image, env Env) (Decision, error) {
	var d Decision
	if b := img.Broker(op.BrokerID); b != nil && b.Epoch != op.BrokerEpoch {
		return d, nil
	}

	e := newElections(img, env)
	seen := make(map[storage.TopicPartition]bool, len(op.Partitions))
	for _, tp := range op.Partitions {
		t, p := img.Topic(tp.Topic), img.Partition(tp.Topic, tp.Partition)
		if p == nil || seen[tp] || !slices.Contains(p.Replicas, op.BrokerID) {
			continue // deleted or moved meanwhile
		}
		seen[tp] = true

		d.Records = e.change(d.Records, t, tp.Partition, electAny, noRestarts(), func(next *PartitionInfo) {
			next.ISR = withoutID(next.ISR, op.BrokerID)
			next.Offline = unionIDs(next.Offline, []int32{op.BrokerID})
		})
	}
	return d, nil
}

// Abandoned reports whether no replica is known to have the partition's records. Such a partition stays offline until
// an unclean election is held or a missing data directory is restored.
func (p *PartitionInfo) Abandoned() bool {
	return p.Leader == noBroker && len(p.ISR)+len(p.ELR)+len(p.LastKnownELR) == 0
}

// recoversFromReturnedDir reports whether a replica is sure to have all of the partition's records when its missing
// data directory is restored. That is the case only if it is the partition's only replica, because other replicas may
// have accepted writes in the meantime. Those that a reassignment is adding don't count.
func (p *PartitionInfo) recoversFromReturnedDir(broker int32) bool {
	return p.Abandoned() && slices.Equal(p.originalReplicas(), []int32{broker})
}
