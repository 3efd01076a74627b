package coord

import (
	"github.com/kbroker/kbroker/cluster/metadata"
)

// Topic is one broker's view of the internal topic that stores a coordinator's state.
type Topic struct {
	Name string
	// NodeID is the ID of this broker.
	NodeID int32
	// Partition returns a partition that this broker hosts.
	Partition func(partition int32) (Partition, error)
	// MaxBatchBytes returns the topic's current max.message.bytes.
	MaxBatchBytes func() int
	// AwaitLatestMetadata calls done with nil once the partitions reflect all metadata that was committed before the call,
	// or with an error after a bounded wait. It is nil if there are no other brokers.
	AwaitLatestMetadata func(done func(error))
	// Failed is called for a partition that this broker leads but can't load. Requests for it fail with NOT_COORDINATOR.
	Failed func(partition int32, err error)
}

// ApplyDelta applies a metadata delta to a runtime's shards. It loads each partition that this broker now leads, under
// the partition's current leader epoch. It immediately unloads each shard that was loaded under a different epoch or
// that this broker no longer leads.
//
// The delta is compared with the runtime's current shards, not with the previous metadata image, so applying merged
// deltas has the same result as applying them one by one. Calls must be serialized and in metadata order. newInCluster
// is true if the partitions that first appear in this delta have just been created, so that their logs are empty. It
// must be false at broker startup, when a log may have records from an earlier run.
func ApplyDelta[M Machine](r *Runtime[M], t *Topic, d metadata.Delta, newInCluster bool) {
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
	log := PartitionLog(p, c.New.LeaderEpoch, t.MaxBatchBytes, t.AwaitLatestMetadata)
	if newInCluster && c.Old == nil {
		if end, err := log.LogEndOffset(); err == nil && end == 0 {
			r.LoadEmpty(c.Partition, c.New.LeaderEpoch, log)
			return
		}
	}
	r.Load(c.Partition, c.New.LeaderEpoch, log)
}
