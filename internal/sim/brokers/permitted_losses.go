package brokers

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/storage"
)

// An unclean election starts a new history of a partition. This file finds the offset at which that history leaves the
// old one. Only the records from there on are excused, and the transactions that were open there. Everything before,
// and everything that the new leaders commit, is checked as usual.

// operatorDelay is how long after the last fault an operator resolves what an unclean election has left waiting.
const operatorDelay = 30 * events.Second

// permittedLoss describes a partition's latest unclean election.
type permittedLoss struct {
	// epoch is the leader epoch that the election began.
	epoch     int32
	electedAt int64
	// elections counts this one and the earlier ones.
	elections int
	// measured is set once a leader has committed the log that the winner had. Until then, nothing counts as committed.
	measured bool
	// forfeited is set if the winner's log may have lacked more than an end. The partition must still recover, but its
	// records are no longer checked.
	forfeited bool
	// copyReach is the highest node.copyReach at the election.
	copyReach int64
	// cuts has the results of all measurements.
	cuts []cut
}

// cut means that the records from an offset on may be gone, if they were appended before a leader epoch.
type cut struct {
	offset int64
	epoch  int32
}

// allowsUncleanElections reports whether a topic's partitions can have a permittedLoss.
func (w *world) allowsUncleanElections(topic string) bool {
	return w.cfg.swarm.uncleanElections && (topic == topicName || topic == table.Topic)
}

// observe is called with each image before a node applies it.
func (w *world) observe(img *metadata.Image) {
	if img.Index <= w.newest.Index {
		return
	}
	before := w.newest
	w.newest = img
	for _, tp := range w.partitions() {
		w.checkJoins(tp, before, img)
		if t := img.Topic(tp.Topic); t != nil && w.allowsUncleanElections(tp.Topic) {
			w.permitLoss(tp, img.UncleanEpoch(t.ID, tp.Partition))
		}
		w.checkEligibleReplicas(tp)
	}
}

// newestInfo returns a partition's state in the newest image that any node has ever had, or nil.
func (w *world) newestInfo(tp storage.TopicPartition) *metadata.PartitionInfo {
	return w.newest.Partition(tp.Topic, tp.Partition)
}

// permitLoss records the unclean election that began an epoch, unless it is known or the epoch is -1.
func (w *world) permitLoss(tp storage.TopicPartition, epoch int32) {
	loss := cmp.Or(w.losses[tp], &permittedLoss{epoch: -1})
	if epoch <= loss.epoch {
		return
	}
	w.Note("-- %v has had an unclean election in epoch %d", tp, epoch)
	w.stats.UncleanElections++
	loss.elections++

	// A log from an abandoned history may have been compacted or trimmed for records that the current one never had.
	winner := w.newestInfo(tp).Leader
	isAbandoned := len(loss.cuts) > 0 && (winner < 0 || w.nodes[winner-1].agreed[tp] < loss.cuts[len(loss.cuts)-1].epoch)
	if isAbandoned && (w.cfg.Compaction || w.cfg.trims()) {
		w.forfeit(tp, loss, "is from an abandoned history")
	}
	if loss.measured {
		loss.copyReach = 0
	}
	for _, n := range w.nodes {
		loss.copyReach = max(loss.copyReach, n.copyReach[tp])
	}
	loss.epoch, loss.electedAt, loss.measured = epoch, w.Now, false
	w.losses[tp], w.History.Truncated[tp.String()] = loss, true
	delete(w.committedEnd, tp)
	delete(w.highestCommit, tp)
}

func (w *world) forfeit(tp storage.TopicPartition, loss *permittedLoss, why string) {
	if !loss.forfeited {
		w.Note("-- the records of %v are no longer checked: the winner's log %s", tp, why)
		w.stats.Forfeits++
		loss.forfeited = true
		loss.cuts = append(loss.cuts, cut{epoch: math.MaxInt32})
	}
}

func (w *world) isForfeited(tp storage.TopicPartition) bool {
	return w.losses[tp] != nil && w.losses[tp].forfeited
}

// mayKeepCompactedTransaction reports whether a follower may have records of a transaction that the winner's log lacks
// through compaction, while the election has dropped its marker. As in Kafka, it stays open on that follower.
func (w *world) mayKeepCompactedTransaction(r *hostedReplica) bool {
	_, follows := r.p.Following()
	if !follows || !w.cfg.Compaction || !w.isForfeited(r.tp) {
		return false
	}
	_, _, lastStable := r.p.Offsets()
	return r.log().EpochOf(lastStable) < w.losses[r.tp].epoch
}

// excuseMisdirectedMarker excuses a producer's records in the new history, if its marker has gone to a leader that
// doesn't know of the unclean election yet.
func (w *world) excuseMisdirectedMarker(tp storage.TopicPartition, leaderEpoch int32, producer int64) {
	loss := w.losses[tp]
	if loss == nil || leaderEpoch >= loss.epoch {
		return
	}
	for _, a := range w.appended {
		if a.tp != tp || a.header.ProducerID != producer || a.leaderEpoch < loss.epoch {
			continue
		}
		for _, r := range a.records {
			w.History.MarkerLost[history.Place{Partition: tp.String(), Offset: r.offset}] = true
		}
	}
	w.After(max(w.length-w.Now, 0)+operatorDelay, "abort a hanging transaction", func() { w.abortHanging(tp, producer) })
}

// abortHanging is an operator's kafka-transactions abort, for a transaction that began after the unclean election. The
// leader must end the earlier ones itself.
func (w *world) abortHanging(tp storage.TopicPartition, producer int64) {
	leader := w.serving(tp)
	if leader == nil {
		return
	}
	log := leader.replicas[tp].log()
	for _, txn := range log.TxnsBegunBefore(log.LogEndOffset()) {
		if txn.ProducerID == producer && log.EpochOf(txn.FirstOffset) >= w.losses[tp].epoch {
			abort := coord.Marker{ProducerID: producer, Epoch: txn.ProducerEpoch,
				CoordinatorEpoch: max(txn.CoordinatorEpoch, 0)}
			leader.Later(0, "abort", func() { leader.coordinators.local.WriteMarker(tp, abort, func(error) {}) })
		}
	}
}

// inCurrentHistory reports whether a replica must agree with world.committed.
func (l *life) inCurrentHistory(r *hostedReplica) bool {
	loss := l.w.losses[r.tp]
	return loss == nil || (loss.measured && !loss.forfeited && l.n.agreed[r.tp] >= loss.epoch)
}

// measureLoss compares the log of a leader with what was committed before an unclean election, as soon as that log
// can't get shorter any more.
func (l *life) measureLoss(r *hostedReplica) {
	w, loss := l.w, l.w.losses[r.tp]
	if loss == nil || loss.measured || loss.forfeited || !l.leads(r) || r.epoch < loss.epoch {
		return
	}
	if l.n == w.damaged {
		w.forfeit(r.tp, loss, "is damaged")
		return
	}
	log := r.log()
	unsynced := w.fsync && log.DurableEndOffset() < r.p.HighWatermark()
	if unsynced || r.p.OffsetsKnown() != nil || !w.hasMinISR(l.img.Partition(r.tp.Topic, r.tp.Partition)) {
		return
	}

	end := r.p.HighWatermark()
	for _, found := range w.contents(l, r, log.LogStartOffset(), end) {
		if w.committed[r.tp][found.offset] != found {
			end = found.offset
			break
		}
	}
	if l.n.supersededUpTo[r.tp] > end {
		w.forfeit(r.tp, loss, "was compacted for records that it lacks")
		return
	}
	// As in Kafka, such a copy resumes, because it hasn't diverged.
	if loss.copyReach > end {
		w.forfeit(r.tp, loss, "lacks records for which an unfinished copy was compacted")
		return
	}

	w.Note("-- %v continues at offset %d", r.tp, end)
	loss.measured, loss.cuts = true, append(loss.cuts, cut{offset: end, epoch: r.epoch})
	l.n.agreed[r.tp] = r.epoch
	w.abandonFrom(r.tp, end)
}

// abandonFrom forgets the committed records from an offset on, and excuses the transactions that are open there.
func (w *world) abandonFrom(tp storage.TopicPartition, end int64) {
	before := len(w.committed[tp])
	maps.DeleteFunc(w.committed[tp], func(offset int64, _ record) bool { return offset >= end })
	w.stats.DroppedRecords += before - len(w.committed[tp])

	ended := map[int64]bool{}
	for _, r := range slices.Backward(w.knownRecords(tp)) {
		ended[r.producer] = ended[r.producer] || r.marker
		if r.transactional && !ended[r.producer] {
			w.History.MarkerLost[history.Place{Partition: tp.String(), Offset: r.offset}] = true
		}
	}
	for _, n := range w.nodes {
		if r := w.replicaOn(n.id, tp); r != nil {
			r.highWatermark = 0
		}
	}
}

// mayHaveDropped reports whether an unclean election may have dropped a batch.
func (w *world) mayHaveDropped(a appendedBatch) bool {
	drops := func(c cut) bool { return a.lastOffset >= c.offset && a.leaderEpoch < c.epoch }
	loss := w.losses[a.tp]
	return loss != nil && (!loss.measured || slices.ContainsFunc(loss.cuts, drops))
}
