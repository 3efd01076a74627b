package brokers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// This file checks that a replica keeps what it may be the last to have. Losing it takes further faults, which few runs
// would add in time.

// hasAllCommitted reports whether a sound replica has all committed records, of which some are not deleted yet.
func (l *life) hasAllCommitted(r *hostedReplica) bool {
	w := l.w
	end := w.committedEnd[r.key]
	isBehind := r.p.LogEndOffset() < max(end, w.highestCommit[r.key])
	if !l.isSound(r) || isBehind || end <= w.firstKept(r.tp) {
		return false
	}
	// Equal records prove nothing, because a producer's retry may get the same offset from the next leader.
	if epoch := w.committedEpoch[r.key]; epoch < 0 || r.log().EpochOf(end-1) != epoch {
		return false
	}
	missesMarker := func(txn storage.OngoingTxn) bool {
		return txn.FirstOffset < w.uncheckedBelow(r.tp) || w.hasMarkerAfter(r.key, txn.ProducerID, txn.FirstOffset)
	}
	return !slices.ContainsFunc(r.log().TxnsBegunBefore(end), missesMarker)
}

// hasMarkerAfter reports whether a marker of a producer is committed after an offset.
func (w *world) hasMarkerAfter(key storage.TopicPartition, producer, offset int64) bool {
	for ; offset < w.committedEnd[key]; offset++ {
		if r := w.committed[key][offset]; r.marker && r.producer == producer {
			return true
		}
	}
	return false
}

// watchCommitted is called before a follower applies a response. The returned function checks that a replica with all
// committed records still has them, whether or not it is electable.
func (l *life) watchCommitted(p *replica.Partition) (check func()) {
	w, r := l.w, l.replicas[p.Name()]
	if r == nil || r.p != p || !l.hasAllCommitted(r) {
		return func() {}
	}
	end, kept := w.committedEnd[r.key], l.mustKeepBelow(r)
	return func() {
		if l.isSound(r) && r.p.LogEndOffset() < kept {
			w.Broken("Kept", "node %d had all of %v up to the committed end %d, and now ends at %d", l.n.id, r.tp, end,
				r.p.LogEndOffset())
		}
	}
}

// mustKeepBelow returns how much of its log a follower with all committed records must keep. An election that overrules
// a damaged broker costs no record, but counts as unclean. A compacted follower that is longer than the winner then
// can't tell whether its last records have superseded earlier ones, so it fetches again from its first gap.
func (l *life) mustKeepBelow(r *hostedReplica) int64 {
	end, log := l.w.committedEnd[r.key], r.log()
	isOverruled := l.w.stats.Damages > 0 && l.img.UncleanEpoch(r.p.TopicID(), r.tp.Partition) > log.LatestEpoch()
	if isOverruled && log.LogEndOffset() > end && l.n.supersededUpTo[r.tp] > 0 {
		return log.FirstCompacted(end)
	}
	return end
}

// watchElectable is called before a follower applies a response. The returned function checks that it has removed no
// record below its high watermark while it could be elected. That also holds for a damaged broker, whose records may be
// the right ones. A log with gaps or holes is left out, because its end may fall across those.
func (l *life) watchElectable(p *replica.Partition) (check func()) {
	tp, log := p.Name(), p.OpenedLog()
	info := l.img.Partition(tp.Topic, tp.Partition)
	if !l.w.hasNoGaps(tp, log) || info == nil || !info.Electable(l.n.id) {
		return func() {}
	}
	highWatermark := p.HighWatermark()
	return func() {
		if !l.Dead && p.LogEndOffset() < highWatermark {
			l.w.Broken("Kept", "node %d can be elected for %v, and has cut it from the high watermark %d to %d", l.n.id, tp,
				highWatermark, p.LogEndOffset())
		}
	}
}

// watchTruncation is called before a follower applies a response. The returned function checks that it has cut records
// below its high watermark only after an unclean election or for their corrupt epoch, and has had a copy of them kept.
// It leaves out the same logs as watchElectable.
func (l *life) watchTruncation(p *replica.Partition, corruptEpoch bool) (check func()) {
	w, tp, log := l.w, p.Name(), p.OpenedLog()
	highWatermark := p.HighWatermark()
	if !w.hasNoGaps(tp, log) || highWatermark <= log.LogStartOffset() {
		return func() {}
	}
	copies := l.truncatedCopies
	// Damage can falsify the epoch that the election would be compared with.
	unclean := w.newest.UncleanEpoch(p.TopicID(), tp.Partition)
	isPermitted := corruptEpoch || (unclean >= 0 && (w.stats.Damages > 0 || unclean > log.EpochOf(highWatermark-1)))
	return func() {
		if l.Dead || p.LogEndOffset() >= highWatermark {
			return
		}
		if !isPermitted {
			w.Broken("Conflict", "node %d has cut %v from the high watermark %d to %d without an unclean election", l.n.id,
				tp, highWatermark, p.LogEndOffset())
		}
		if l.truncatedCopies == copies {
			w.Broken("Copy kept", "node %d has cut %v from the high watermark %d to %d without keeping a copy", l.n.id, tp,
				highWatermark, p.LogEndOffset())
		}
	}
}

// hasNoGaps reports whether a log is open, and has neither holes nor compacted offsets.
func (w *world) hasNoGaps(tp storage.TopicPartition, log *storage.Log) bool {
	return tp.Topic == topicName && !w.cfg.Compaction && log != nil && log.Integrity().CompleteFrom() == 0
}

// trackWinner is called before a replica learns of an image. If that has a new unclean election, which the replica has
// won, it records the replica's high watermark. Afterwards, only the product would say what the election has kept.
func (l *life) trackWinner(r *hostedReplica, img *metadata.Image) {
	t := img.TopicByID(r.p.TopicID())
	if t == nil || img.UncleanEpoch(t.ID, r.tp.Partition) <= r.epoch {
		return
	}
	r.wonWith = 0
	if t.Partitions[r.tp.Partition].Leader != l.n.id || !l.isUndamaged(r) {
		return
	}
	r.wonWith = r.p.HighWatermark()
	if l.w.cfg.Faulty.WinnerErasesLog {
		_ = r.log().TruncateTo(r.log().LogStartOffset()) // if it fails, nothing is injected
	}
}

// checkWinner checks that the winner of an unclean election keeps what it knew to be committed.
func (l *life) checkWinner(r *hostedReplica) {
	if r.wonWith == 0 {
		return
	}
	if !l.isUndamaged(r) {
		r.wonWith = 0
	} else if end := r.p.LogEndOffset(); end < r.wonWith {
		l.w.Broken("Kept", "node %d has won an unclean election of %v with the high watermark %d, and now ends at %d",
			l.n.id, r.tp, r.wonWith, end)
		r.wonWith = 0
	}
}
