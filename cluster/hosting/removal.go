package hosting

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// removeTopic stops the partitions of a deleted topic and deletes their logs. When it returns, the topic name can be
// reused.
func (r *Replicas) removeTopic(name string) {
	if r.topic(name) == nil {
		return
	}
	partitions := r.OfTopic(name)
	topics := metadata.EditShards(*r.topics.Load())
	topics.Remove(metadata.ShardOfString(name), name)
	r.topics.Store(&topics.M)
	r.count.Add(-int64(len(partitions)))

	for _, p := range partitions {
		p.Stop(replica.ErrUnknownTopicOrPartition)
		r.remove(p.Name())
	}
}

// movedReplica is a replica that has moved to other brokers.
type movedReplica struct {
	*replica.Partition
	// before is the partition in the previous image.
	before *metadata.PartitionInfo
}

// removeMoved deletes a moved replica, unless it may have the last copy of records.
func (r *Replicas) removeMoved(p movedReplica, img *metadata.Image) {
	self := img.Broker(r.nodeID)
	away := self == nil || !self.Active()
	keep := away && mayBeLastCopy(img, p.TopicID(), p.Name().Partition, p.RemoteLog())
	keep = keep || r.isPassedOver(p, img)
	p.Stop(replica.ErrNotLeader)
	if !keep {
		r.remove(p.Name())
		return
	}
	r.log.Warn("keeping a moved replica in a stray directory, because it may have the last copy of records",
		"partition", p.Name().String())
	if err := r.cfg.Manager.KeepAsStray(p.Name()); err != nil {
		r.log.Error("cannot rename a stray partition directory", "partition", p.Name().String(), "error", err)
	}
}

// mayBeLastCopy reports whether a replica that has moved while its broker was away may have records that no other has.
// The leader couldn't check the objects of its tiered records, and an election may have passed it over.
func mayBeLastCopy(img *metadata.Image, topic metadata.TopicID, partition int32, remote *metadata.RemoteLog) bool {
	return !remote.Empty() || img.UncleanEpoch(topic, partition) >= 0 ||
		img.UncomparedEpochs(topic, partition) != metadata.UncomparedEpochs{}
}

// isPassedOver reports whether a replica may have committed records that an election has left behind. Its broker can be
// active again before it has compared its log with the new leader's, which would have set those records aside.
func (r *Replicas) isPassedOver(p movedReplica, img *metadata.Image) bool {
	id, partition := p.TopicID(), p.Name().Partition
	// No election begins epoch 0, which is also the zero value of UncomparedEpochs.
	electedIn := max(img.UncleanEpoch(id, partition), img.UncomparedEpochs(id, partition).Before)
	if electedIn <= 0 {
		return false
	}
	if p.before.LeaderEpoch >= electedIn && slices.Contains(p.before.ISR, r.nodeID) {
		return false
	}

	l := p.OpenedLog()
	if l == nil {
		return true // unknown
	}
	hasRecords := l.LogEndOffset() > l.LogStartOffset()
	return hasRecords && l.LatestEpoch() < electedIn
}

// remove deletes the log of a replica, which must be stopped.
func (r *Replicas) remove(tp storage.TopicPartition) {
	if err := r.cfg.Manager.Delete(tp); err != nil {
		r.log.Error("cannot remove the log of a deleted partition", "partition", tp.String(), "error", err)
	}
}

// moveStrays renames the directories of partitions that the first image does not assign to this broker. Such
// directories exist if a crash interrupted their deletion, or if their metadata was lost. The broker never opens or
// deletes them. It logs their old and new names. Replicas that have safely moved to other brokers are deleted instead.
func (r *Replicas) moveStrays(img *metadata.Image) {
	expected := func(tp storage.TopicPartition, id storage.TopicID) bool {
		if !r.assigned(img.Partition(tp.Topic, tp.Partition)) {
			return false
		}
		return id == img.Topic(tp.Topic).ID || id == storage.TopicID{}
	}
	r.cfg.Manager.RenameOrphanedFutures(expected)

	var moved []storage.TopicPartition
	for _, stored := range r.cfg.Manager.Existing() {
		if stored.TP.Topic == storage.MetadataTopic || expected(stored.TP, stored.TopicID) {
			continue
		}
		if r.cfg.InCluster && hasSafelyMoved(img, stored) {
			moved = append(moved, stored.TP)
			continue
		}
		if err := r.cfg.Manager.RenameToStray(stored.TP, stored.Dir); err != nil {
			r.log.Error("cannot rename a stray partition directory", "partition", stored.TP.String(), "dir",
				stored.Dir, "error", err)
		}
	}

	for _, tp := range moved { // last, because a stray in another data directory may have had the same name
		r.log.Info("deleting a replica that has moved to other brokers", "partition", tp.String())
		r.remove(tp)
	}
}

// hasSafelyMoved reports whether a log that isn't assigned to this broker belongs to a partition whose replicas are all
// in sync, and have lost nothing.
func hasSafelyMoved(img *metadata.Image, stored dirs.StoredLog) bool {
	id, partition := stored.TopicID, stored.TP.Partition
	info := img.Partition(stored.TP.Topic, partition)
	if info == nil || img.Topic(stored.TP.Topic).ID != id {
		return false
	}
	if len(info.Replicas) < 2 {
		return false // the unclean elections of an only replica aren't recorded
	}
	allInSync := info.Leader >= 0 && len(info.ISR) == len(info.Replicas)
	hasLosses := len(img.LogLosses(id, partition)) > 0
	return allInSync && !hasLosses && !mayBeLastCopy(img, id, partition, info.Remote)
}
