package replica

import "github.com/kbroker/kbroker/storage"

// Tombstones and markers are removed only while all replicas are in sync (KeepsDeletions). A follower that ends before
// one that was removed has therefore lost records since, as an older copy of its disk has, or it was still copying
// the log from another leader. Either way it has records whose deletion it can't fetch any more.

// DeletionsRemovedTag is the tagged field for ReadResult.DeletionsRemovedBelow, an int64, in a partition of a Fetch
// response. Only followers receive it, and Kafka's own tags are far lower.
const DeletionsRemovedTag = 10_000

// DiscardOutdated drops a log that ends below the leader's DeletionsRemovedBelow, and restarts it at the leader's log
// start offset. A copy is kept. Errors are those of Replicated.
func (p *Partition) DiscardOutdated(leaderEpoch int32, leaderStart int64) error {
	l, err := p.Log()
	if err != nil {
		return err
	}
	unfinishedCopy := l.DeletionsRemovedBelow() == l.LogEndOffset()
	if !unfinishedCopy && p.host.KeepTruncated != nil {
		p.host.KeepTruncated(l, l.LogStartOffset())
	}
	return p.resetAsFollower(leaderEpoch, leaderStart)
}

// InheritRemovedDeletions must be called after Replicated if the leader has sent its DeletionsRemovedBelow, so that
// this replica can do the same once it leads.
func (p *Partition) InheritRemovedDeletions(leaderEpoch int32, below int64) error {
	return p.asFollower(leaderEpoch, func(l *storage.Log) error {
		l.InheritRemovedDeletions(below)
		return nil
	})
}
