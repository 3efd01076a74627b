package brokers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// This file checks what a commit promises at the moment when it happens, so that a bug shows without the crash or
// election that would lose records.

// step runs the next event up to a time, if there is one, and checks the high watermarks that it has moved.
func (w *world) step(upTo int64) bool {
	if !w.Step(upTo) {
		return false
	}
	for _, n := range w.nodes {
		if n.life == nil || n.life.Dead {
			continue
		}
		for _, r := range n.life.sorted() {
			if r.p.HighWatermark() != r.polled {
				n.life.onHighWatermark(r)
			}
			n.life.checkWinner(r)
		}
	}
	w.checkLossless()
	return true
}

// runUntil runs all events up to a time.
func (w *world) runUntil(limit int64) {
	for w.step(limit) {
	}
	w.Now = limit
}

// leads reports whether a replica is the leader in the metadata of a registered process, and its log is open.
func (l *life) leads(r *hostedReplica) bool {
	info := l.img.Partition(r.tp.Topic, r.tp.Partition)
	return l.ownEpoch != 0 && info != nil && info.Leader == l.n.id && r.log() != nil
}

// isUndamaged reports whether a replica has an open log that no storage fault excuses.
func (l *life) isUndamaged(r *hostedReplica) bool {
	usable := !l.Dead && !r.p.Stopped() && r.log() != nil && r.log().Err() == nil
	return usable && l.n != l.w.damaged && !l.w.cleanedUp(r.tp)
}

// isSound reports whether a replica has an open log that no fault excuses.
func (l *life) isSound(r *hostedReplica) bool {
	return l.isUndamaged(r) && r.tp != lossy && r.tp != mirrored && l.inCurrentHistory(r)
}

func (l *life) onHighWatermark(r *hostedReplica) {
	w, end := l.w, r.p.HighWatermark()
	r.polled = end
	l.trackHighWatermark(r, end)
	// A restarted broker that leads only in its old metadata commits records too.
	info := l.img.Partition(r.tp.Topic, r.tp.Partition)
	if info == nil || info.Leader != l.n.id || r.log() == nil {
		return
	}
	if l.leads(r) {
		l.checkReplica(r)
	}
	if !l.isSound(r) || end <= w.committedEnd[r.key] {
		return
	}

	w.committedEnd[r.key], w.committedEpoch[r.key] = end, r.log().EpochOf(end-1)
	if r.log().KnownCompactedBelow() > end {
		w.committedEpoch[r.key] = -1 // a copied gap may hide an epoch
	}
	w.checkEligibleReplicas(r.tp)
	if w.fsync && end > r.inherited {
		l.checkSynced(r, end)
	}
}

// checkSynced checks that a leader and its in-sync followers have synced the records that it has just committed.
func (l *life) checkSynced(r *hostedReplica, end int64) {
	w := l.w
	for _, id := range l.img.Partition(r.tp.Topic, r.tp.Partition).ISR {
		member := w.registeredReplica(l.img, id, r.tp)
		if member != nil && member.epoch == r.epoch && member.log().DurableEndOffset() < end {
			w.Broken("Synced", "node %d commits %v up to %d, and node %d has synced it up to %d", l.n.id, r.tp, end, id,
				member.log().DurableEndOffset())
		}
	}
}

// checkEligibleReplicas checks that the members of the ISR, the ELR and the last known ELR reach the committed end.
func (w *world) checkEligibleReplicas(tp storage.TopicPartition) {
	info := w.newestInfo(tp)
	if info == nil {
		return
	}
	for _, id := range slices.Concat(info.ISR, info.ELR, info.LastKnownELR) {
		if r := w.registeredReplica(w.newest, id, tp); r != nil && r.p.LogEndOffset() < w.committedEnd[r.key] {
			w.Broken("In sync", "%v is committed up to %d, and ends at %d on node %d (ISR %v, ELR %v, last known ELR %v)", tp,
				w.committedEnd[r.key], r.p.LogEndOffset(), id, info.ISR, info.ELR, info.LastKnownELR)
		}
	}
}

// registeredReplica returns a broker's replica if it is sound, and an image has the registration of its process.
func (w *world) registeredReplica(img *metadata.Image, id int32, tp storage.TopicPartition) *hostedReplica {
	l, r, b := w.nodes[id-1].life, w.replicaOn(id, tp), img.Broker(id)
	if r == nil || b == nil || b.Epoch != l.ownEpoch || r.p.TopicID() != img.Topic(tp.Topic).ID || !l.isSound(r) {
		return nil
	}
	return r
}
