package coord

import (
	"github.com/kbroker/kbroker/cluster/metadata"
)

// Topic is the internal topic that holds a coordinator's shards, as one broker sees it.
type Topic struct {
	Name string
	// NodeID is this broker.
	NodeID int32
	// Partition returns a partition that this broker hosts.
	Partition func(partition int32) (Partition, error)
	// MaxBatchBytes returns the topic's current max.message.bytes.
	MaxBatchBytes func() int
	// Failed is called for a partition that this broker leads but can't load. Its requests get NOT_COORDINATOR.
	Failed func(partition int32, err error)
}

// Follow applies a metadata change to a runtime's shards. It loads a partition that this broker leads now, under its
// leader epoch. It immediately unloads a shard that this broker led under another epoch or no longer leads.
//
// Follow compares the change with the shards that the runtime has, not with the previous state that the change names.
// So merged changes have the same result as single ones. Calls must not overlap, and must be made in the order of the
// changes. newInCluster reports that a partition that is new in this change is new in the cluster. When a broker
// starts, the partition's log may already have records from an earlier run.
func Follow[M Machine](r *Runtime[M], t *Topic, d metadata.Delta, newInCluster bool) {
	for _, topic := range d.DeletedTopics {
		if topic.Name != t.Name {
			continue
		}
		for _, p := range r.Partitions() {
			r.Unload(p)
		}
	}
	for _, c := range d.Partitions {
		if c.Topic.Name != t.Name {
			continue
		}
		epoch, loaded := r.LeaderEpoch(c.Partition)
		switch {
		case c.New.Leader != t.NodeID:
			if loaded {
				r.Unload(c.Partition)
			}
		case loaded && epoch == c.New.LeaderEpoch:
		default:
			loadPartition(r, t, c, newInCluster)
		}
	}
}

// loadPartition loads a partition that this broker leads.
func loadPartition[M Machine](r *Runtime[M], t *Topic, c metadata.PartitionChange, newInCluster bool) {
	p, err := t.Partition(c.Partition)
	if err != nil {
		r.Unload(c.Partition)
		t.Failed(c.Partition, err)
		return
	}
	log := PartitionLog(p, c.New.LeaderEpoch, t.MaxBatchBytes)
	if newInCluster && c.Old == nil {
		if end, err := log.LogEndOffset(); err == nil && end == 0 {
			r.LoadEmpty(c.Partition, c.New.LeaderEpoch, log)
			return
		}
	}
	r.Load(c.Partition, c.New.LeaderEpoch, log)
}
