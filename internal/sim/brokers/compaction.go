package brokers

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
)

// This file has Config.Compaction: all topics are compacted, and an operator now and then changes their cleanup.policy.

func (w *world) compactionFaults() []fault {
	return []fault{
		{4, "change cleanup.policy", w.changeCleanupPolicy},
		{15, "interrupt a copy", w.interruptCopy},
	}
}

// interruptCopy removes a replica, or adds one and restarts the leader while that copies the log.
func (w *world) interruptCopy(l *life) {
	tp := table
	if w.cfg.Swarm {
		tp, _ = w.target()
	}
	info, replicas := l.img.Partition(tp.Topic, tp.Partition), w.someReplicas()
	if info == nil || info.Leader < 0 || len(replicas) < w.replication.Replicas {
		return
	}
	if reduced := w.replication.reduced(); len(info.Replicas) > reduced {
		w.reassignTo(l, tp, replicas[:reduced])
		return
	}
	w.reassignTo(l, tp, replicas)
	if leader := w.nodes[info.Leader-1].life; leader != nil {
		leader.Later(w.Rand.Int64N(5*w.Slow), "restart the leader", leader.terminate)
	}
}

// changeCleanupPolicy switches the cluster's default between compaction and deletion.
func (w *world) changeCleanupPolicy(l *life) {
	const key = "log.cleanup.policy"
	policy := w.compactPolicy()
	if l.img.Layers(w.static, l.n.id, "").Effective(config.Broker, key) == policy {
		policy = "delete"
	}
	change := metadata.ConfigAlteration{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker},
		Changes: []metadata.ConfigChange{{Key: key, Value: &policy}}}
	l.Decide(metadata.AlterConfigs{Resources: []metadata.ConfigAlteration{change}, Incremental: true, NodeID: l.n.id},
		func(any, error) {})
}

// compactionSettings returns the broker settings of Config.Compaction.
func (w *world) compactionSettings() []config.Setting {
	return []config.Setting{
		{Name: "log.cleanup.policy", Value: w.compactPolicy()},
		{Name: "log.cleaner.min.cleanable.ratio", Value: "0"},
		{Name: "log.cleaner.delete.retention.ms", Value: fmt.Sprint(w.Rand.Int64N(3000))},
	}
}

// compactPolicy returns the cleanup.policy of compacted topics.
func (w *world) compactPolicy() string {
	if w.cfg.trims() {
		return "compact,delete"
	}
	return "compact"
}

// inheritSuperseded is called when a node's log gets records or gaps from another node's.
func (n *node) inheritSuperseded(from *node, tp storage.TopicPartition) {
	n.supersededUpTo[tp] = max(n.supersededUpTo[tp], from.supersededUpTo[tp])
}

// trackCopy is called when a leader sends records to a follower.
func (l *life) trackCopy(leader *replica.Partition, read replica.ReplicaRead) {
	tp, follower := leader.Name(), l.w.nodes[read.ReplicaID-1]
	follower.inheritSuperseded(l.n, tp)
	if read.Offset < l.n.supersededUpTo[tp] {
		follower.copyReach[tp] = max(follower.copyReach[tp], l.n.supersededUpTo[tp])
		l.w.excuseCopyFromDeposed(tp, leader.LeaderEpoch(), read.Offset, l.n.supersededUpTo[tp])
	} else if read.Offset >= follower.copyReach[tp] {
		delete(follower.copyReach, tp)
	}

	r := l.w.replicaOn(read.ReplicaID, tp)
	if r == nil {
		return
	}
	if cleaned := leader.OpenedLog().CleanedBelow(); r.p.LogEndOffset() == 0 || cleaned < r.copiedCleaned {
		r.copiedCleaned = cleaned
	}
}

// excuseCopyFromDeposed is called when a leader whose log is compacted up to reach sends the records at an offset. If
// neither side knows of an unclean election yet, the copy may lack records that were removed in favor of dropped ones.
// It is then excused like a copy that was unfinished at the election (see measureLoss).
func (w *world) excuseCopyFromDeposed(tp storage.TopicPartition, leaderEpoch int32, offset, reach int64) {
	loss := w.losses[tp]
	if loss == nil || leaderEpoch >= loss.epoch {
		return
	}
	if !loss.measured {
		loss.copyReach = max(loss.copyReach, reach)
		return
	}
	c := &loss.cuts[len(loss.cuts)-1]
	if c.compacted || offset >= c.From || reach <= c.From {
		return
	}
	w.Note("-- %v is copied from a deposed leader, and is checked from offset %d", tp, c.From)
	w.stats.Forfeits++
	c.compacted = true
	loss.uncheckedBelow = max(loss.uncheckedBelow, c.From)
}

// checkRestartedCopy checks that a follower has discarded its log only because it may have missed a deletion.
func (k *link) checkRestartedCopy(tp storage.TopicPartition) {
	w, r := k.l.w, k.l.replicas[tp]
	if r == nil {
		return
	}
	leader := w.replicaOn(k.leader, tp)
	canCompare := leader != nil && leader.log() != nil && !w.hadStorageFault()
	if canCompare && leader.log().DeletionsRemovedBelow() < r.copiedCleaned {
		w.Broken("Progress", "node %d copies %v again, although its records were compacted up to %d", k.l.n.id, tp,
			r.copiedCleaned)
	}
	r.highWatermark, r.wonWith, r.copiedCleaned = 0, 0, 0
}

// maySeemToMissMarker reports whether a copy with this end has a reason to think that it has missed a marker.
func (k *link) maySeemToMissMarker(r *hostedReplica, end int64) bool {
	w := k.l.w
	if w.deletionsRemovedBelow[r.key] > 0 || w.mayEndBeforeWinnersMarker(r.tp, end) {
		return true
	}
	leader := w.counterpart(k.leader, r)
	if leader == nil {
		return false
	}

	// After a crash, the leader's high watermark can lie below a committed marker. A copy that reaches that high watermark
	// seems to have caught up, with the transaction open.
	reached := max(end, leader.p.HighWatermark())
	endsLater := func(t transaction) bool {
		return t.first < end && reached <= t.marker && t.marker < w.committedEnd[r.key]
	}
	return slices.ContainsFunc(transactionsIn(w.knownRecords(r.tp)), endsLater)
}

// forgetGapBelowHighWatermark is called before a truncation. A log ends with a batch, so its high watermark may fall
// across offsets without any.
func (l *life) forgetGapBelowHighWatermark(tp storage.TopicPartition) {
	r := l.replicas[tp]
	if r == nil || r.log() == nil || !l.w.cfg.Compaction {
		return
	}
	for {
		isGap, err := r.log().IsGap(storage.OffsetRange{Start: r.highWatermark - 1, End: r.highWatermark})
		if err != nil || !isGap {
			return
		}
		r.highWatermark--
	}
}

// mayLackEpochAt reports whether compaction may have hidden the leader epoch of an offset from the leader. As in Kafka,
// a follower then truncates that epoch's records, even if they are committed, and fetches what is left of them.
func (k *link) mayLackEpochAt(r *hostedReplica, offset int64) bool {
	if !k.l.w.cfg.Compaction {
		return false
	}
	leader := k.l.w.counterpart(k.leader, r)
	if leader == nil || leader.log() == nil || leader.log().KnownCompactedBelow() > offset {
		return true
	}
	// The leader may have copied the gap from a log that was compacted further than its own earlier records.
	isGap, err := leader.log().IsGap(storage.OffsetRange{Start: offset, End: offset + 1})
	return err == nil && isGap
}
