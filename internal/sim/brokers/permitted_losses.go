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
// and everything that the new leaders commit, is checked as usual. If the winner's log may lack more than an end, its
// earlier records are excused too, but never the later ones.

// operatorDelay is how long after the last fault an operator resolves what an unclean election has left waiting.
const operatorDelay = 30 * events.Second

// permittedLoss describes a partition's latest unclean election. The election after a blackout counts as one.
type permittedLoss struct {
	// epoch is the leader epoch that the election began.
	epoch     int32
	electedAt int64
	// elections counts this one and the earlier ones.
	elections int
	// measured is set once a leader has committed the log that the winner had. Until then, nothing counts as committed.
	measured bool
	// forfeited is set until the measurement if nothing is known about the winner's records.
	forfeited bool
	// uncheckedBelow is the offset below which replicas may lack committed records, and may differ from each other.
	uncheckedBelow int64
	// copyReach is the highest node.copyReach at the election.
	copyReach int64
	// pending gets its offsets from the measurement. Until then, To is the highest high watermark so far.
	pending *history.Truncation
	// cuts has the results of all measurements.
	cuts []cut
}

// cut means that the records from an offset on may be gone, if they were appended before a leader epoch.
type cut struct {
	*history.Truncation
	epoch int32
	// compacted is set if compaction may have removed earlier records in favor of those.
	compacted bool
}

// drops reports whether a batch may be gone.
func (c cut) drops(a appendedBatch) bool { return a.lastOffset >= c.From && a.leaderEpoch < c.epoch }

// observe is called with each image before a node applies it.
func (w *world) observe(img *metadata.Image) {
	if img.Index <= w.newest.Index {
		return
	}
	before := w.newest
	w.newest = img
	for _, tp := range w.partitions() {
		w.checkJoins(tp, before, img)
		w.checkElection(tp, before, img)
		w.checkUncompared(tp, before, img)
		w.checkEligibleReplicas(tp)
	}
}

// newestInfo returns a partition's state in the newest image that any node has ever had, or nil.
func (w *world) newestInfo(tp storage.TopicPartition) *metadata.PartitionInfo {
	return w.newest.Partition(tp.Topic, tp.Partition)
}

// permitLoss records the unclean election that began an epoch, unless it is known.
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
	if isAbandoned && (w.cfg.Compaction || w.cfg.trims() || loss.uncheckedBelow > 0) {
		w.forfeit(tp, loss, "is from an abandoned history")
	}
	if loss.pending == nil {
		loss.copyReach = 0
		loss.pending = &history.Truncation{Begin: w.Now, End: history.Never, To: w.highestCommit[tp]}
		w.History.Truncations[tp.String()] = append(w.History.Truncations[tp.String()], loss.pending)
	}
	for _, n := range w.nodes {
		loss.copyReach = max(loss.copyReach, n.copyReach[tp])
	}
	loss.epoch, loss.electedAt, loss.measured = epoch, w.Now, false
	w.losses[tp] = loss
	delete(w.committedEnd, tp)
	delete(w.highestCommit, tp)
}

// trackHighWatermark records how far a replica lets consumers read, in the history that it belongs to.
func (l *life) trackHighWatermark(r *hostedReplica, end int64) {
	w, loss := l.w, l.w.losses[r.tp]
	if l.inCurrentHistory(r) {
		w.highestCommit[r.key] = max(w.highestCommit[r.key], end)
		return
	}
	if loss.pending != nil {
		loss.pending.To = max(loss.pending.To, end)
	}
	for _, c := range loss.cuts {
		if l.n.agreed[r.tp] < c.epoch {
			c.To = max(c.To, end)
		}
	}
}

// forfeit makes the next measurement excuse all records that the partition has by then.
func (w *world) forfeit(tp storage.TopicPartition, loss *permittedLoss, why string) {
	if !loss.forfeited {
		w.Note("-- the records of %v so far are not checked: the winner's log %s", tp, why)
		loss.forfeited = true
	}
}

// uncheckedBelow returns the offset below which an unclean election may have left replicas without committed records.
func (w *world) uncheckedBelow(tp storage.TopicPartition) int64 {
	switch loss := w.losses[tp]; {
	case loss == nil:
		return 0
	case loss.forfeited:
		return math.MaxInt64
	default:
		return loss.uncheckedBelow
	}
}

// mayKeepCompactedTransaction reports whether a follower may have records of a transaction that the winner's log lacks
// through compaction, while the election has dropped its marker. As in Kafka, it stays open on that follower.
func (w *world) mayKeepCompactedTransaction(r *hostedReplica) bool {
	_, follows := r.p.Following()
	_, _, lastStable := r.p.Offsets()
	return follows && w.cfg.Compaction && lastStable < w.uncheckedBelow(r.tp)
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
	return loss == nil || (loss.measured && l.n.agreed[r.tp] >= loss.epoch)
}

// measureLoss compares the log of a leader with what was committed before an unclean election, as soon as that log
// can't get shorter any more.
func (l *life) measureLoss(r *hostedReplica) {
	w, loss := l.w, l.w.losses[r.tp]
	if loss == nil || loss.measured || !l.leads(r) || r.epoch < loss.epoch {
		return
	}
	if l.n == w.damaged {
		w.forfeit(r.tp, loss, "is damaged")
	}
	unsynced := w.fsync && r.log().DurableEndOffset() < r.p.HighWatermark()
	if unsynced || r.p.OffsetsKnown() != nil || !w.hasMinISR(l.img.Partition(r.tp.Topic, r.tp.Partition)) {
		return
	}

	c := cut{Truncation: loss.pending, epoch: r.epoch}
	c.End = w.Now
	if loss.forfeited {
		loss.uncheckedBelow = r.p.HighWatermark()
		// abandonFrom forgets all records, so only the winner's log shows which transactions are open.
		for _, p := range r.log().Producers() {
			if first := p.CurrentTxnStartOffset; first >= 0 && first < loss.uncheckedBelow {
				w.History.MarkerLost[history.Place{Partition: r.tp.String(), Offset: first}] = true
			}
		}
	} else {
		c.From = l.commonEnd(r)
		w.excuseTransactionsInTail(r, c)
		// The winner, or an unfinished copy, was compacted for records that are dropped. As in Kafka, such a copy resumes,
		// because it hasn't diverged.
		c.compacted = w.compactedFor(r.tp, max(l.n.supersededUpTo[r.tp], loss.copyReach), c.From)
		loss.uncheckedBelow = min(loss.uncheckedBelow, c.From)
		if c.compacted {
			loss.uncheckedBelow = c.From
		}
	}
	if loss.forfeited || c.compacted {
		w.stats.Forfeits++
	}

	w.Note("-- %v continues at offset %d, and is checked from offset %d", r.tp, c.From, loss.uncheckedBelow)
	loss.measured, loss.forfeited, loss.pending = true, false, nil
	loss.cuts = append(loss.cuts, c)
	l.n.agreed[r.tp] = r.epoch
	l.trackHighWatermark(r, r.p.HighWatermark())
	w.abandonFrom(r.tp, c.From)
}

// excuseTransactionsInTail excuses the open transactions in the winner's uncommitted tail that another leader has ended
// in the abandoned history. Their producers can continue them, because the marker that fenced them is gone.
func (w *world) excuseTransactionsInTail(r *hostedReplica, c cut) {
	for _, p := range r.log().Producers() {
		first := p.CurrentTxnStartOffset
		isDropped := func(marker record) bool { return marker.producer == p.ProducerID && marker.offset >= c.From }
		if first >= c.From && r.log().EpochOf(first) < c.epoch && slices.ContainsFunc(w.markers[r.tp], isDropped) {
			w.History.MarkerLost[history.Place{Partition: r.tp.String(), Offset: first}] = true
		}
	}
}

// compactedFor reports whether a compaction up to reach may have removed records because of those from an offset on.
// The marker that has aborted them may lie beyond its reach.
func (w *world) compactedFor(tp storage.TopicPartition, reach, offset int64) bool {
	endsLater := func(t transaction) bool { return t.first < reach && t.marker >= offset }
	return reach > offset || slices.ContainsFunc(transactionsIn(w.knownRecords(tp)), endsLater)
}

// commonEnd returns the offset up to which a leader has committed the same records as the leaders before it.
func (l *life) commonEnd(r *hostedReplica) int64 {
	w, end := l.w, r.p.HighWatermark()
	for _, found := range w.contents(l, r, max(r.log().LogStartOffset(), w.uncheckedBelow(r.tp)), end) {
		if w.committed[r.tp][found.offset] != found {
			return found.offset
		}
	}
	return end
}

// abandonFrom forgets the committed records from an offset on, and excuses the transactions that are open there.
func (w *world) abandonFrom(tp storage.TopicPartition, end int64) {
	w.excuseMissedTransactionsFrom(tp, end)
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
	loss := w.losses[a.tp]
	return loss != nil && (!loss.measured || slices.ContainsFunc(loss.cuts, func(c cut) bool { return c.drops(a) }))
}

// mayEndBeforeWinnersMarker reports whether a copy with this end may lack a marker that an unclean election's winner
// has inherited. The winner's high watermark can lie below that marker, although the transaction is compacted. A copy
// that reaches the high watermark then seems to have missed the marker, and starts again.
func (w *world) mayEndBeforeWinnersMarker(tp storage.TopicPartition, end int64) bool {
	loss := w.losses[tp]
	return loss != nil && (!loss.measured || slices.ContainsFunc(loss.cuts, func(c cut) bool { return end < c.From }))
}

// supersededByDropped returns the values that compaction may have removed in favor of records that were then dropped,
// or whose commit marker was.
func (w *world) supersededByDropped(tp storage.TopicPartition, c cut) (values []string) {
	droppedKeys := map[string]bool{}
	for _, a := range slices.Backward(w.appended) {
		if !c.compacted || a.tp != tp || a.leaderEpoch >= c.epoch {
			continue
		}
		for _, r := range a.records {
			if c.drops(a) || w.History.MarkerLost[history.Place{Partition: tp.String(), Offset: r.offset}] {
				droppedKeys[r.key] = true
			} else if droppedKeys[r.key] {
				values = append(values, r.value)
			}
		}
	}
	return values
}

// mayLack reports whether a leader may be without a batch because of an unclean election.
func (w *world) mayLack(a appendedBatch) bool {
	return w.mayHaveDropped(a) || a.lastOffset < w.uncheckedBelow(a.tp)
}

// replacesUnchecked reports whether a batch was appended after an unclean election, at an offset where world.committed
// still has the records from before it.
func (w *world) replacesUnchecked(a appendedBatch) bool {
	precedes := func(c cut) bool { return c.epoch <= a.leaderEpoch }
	return a.lastOffset < w.uncheckedBelow(a.tp) && slices.ContainsFunc(w.losses[a.tp].cuts, precedes)
}

// awaitsOperator reports whether the winner of an unclean election may have holes that only an operator can give up.
func (w *world) awaitsOperator(tp storage.TopicPartition) bool {
	loss := w.losses[tp]
	return loss != nil && w.damaged != nil && (!loss.measured || loss.uncheckedBelow > 0)
}
