package brokers

import (
	"slices"

	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
)

// This file checks the replicas' state of producers, and says when a log may have forgotten one.

// expireProducers stands in for the node's periodic task.
func (l *life) expireProducers(r *hostedReplica) {
	if l.w.cfg.swarm.expiryMillis > 0 && r.log() != nil {
		l.w.stats.ExpiredProducers += r.log().ExpireProducers(l.n.wall())
	}
}

// trackClocks updates the range by which the brokers' clocks have ever differed from the clients'.
func (w *world) trackClocks() {
	for _, n := range w.nodes {
		ahead := n.wall() - w.WallMillis()
		w.maxAheadMillis, w.maxBehindMillis = max(w.maxAheadMillis, ahead), max(w.maxBehindMillis, -ahead)
	}
}

// mayHaveExpired reports whether any broker's clock allows the expiry of a producer that has written at the given time.
func (w *world) mayHaveExpired(millis int64) bool {
	expiry := w.cfg.swarm.expiryMillis
	if expiry == 0 {
		return false
	}
	w.trackClocks()
	return w.WallMillis()-millis+w.maxAheadMillis+w.maxBehindMillis >= expiry
}

// mayRejectSequence implements clients.World.MayRejectSequence.
func (w *world) mayRejectSequence(b clients.RejectedBatch) bool {
	forgotten := w.History.Forgotten[b.Partition.String()]
	switch {
	case !w.Recorded(b.Partition.Topic):
		return true
	case w.expiryExplains(b):
		return true
	case slices.Contains(w.rejectedByDeposed, b.Value): // as in Kafka, it checks the batch against its own outdated log
		return true
	case forgotten > 0 && b.Previous.Offset < forgotten:
		return true
	case slices.ContainsFunc(w.appendsOf(b.Previous.Value), w.mayLack):
		return true
	}
	// Compaction keeps only a producer's last batch. As in Kafka, a copy of the log can't recognize the earlier ones.
	return w.cfg.Compaction && slices.ContainsFunc(w.appendsOf(b.Value), w.isCommitted)
}

// expiryExplains reports whether a producer's expiry can have put its batch out of sequence. An idempotent producer
// that has expired on every clock must be able to continue, unless another of its batches has arrived first.
func (w *world) expiryExplains(b clients.RejectedBatch) bool {
	previousMillis := wallMillis + b.Previous.Begin/events.Millisecond
	if !w.mayHaveExpired(previousMillis) {
		return false
	}
	if b.AfterFailedResend {
		return true // the log takes that batch for the first of a new producer, and waits for its retry
	}
	expiredEverywhere := b.Header.MaxTimestamp-w.maxBehindMillis-previousMillis > w.cfg.swarm.expiryMillis
	cameFirst := func(a appendedBatch) bool {
		sameProducer := a.tp == b.Partition && a.header.ProducerID == b.Header.ProducerID
		return sameProducer && (a.late || a.header.BaseSequence >= b.Header.BaseSequence)
	}
	return b.Header.IsTransactional() || !expiredEverywhere || slices.ContainsFunc(w.appended, cameFirst)
}

// checkProducers compares a follower's producers with its leader's, if both logs end at the committed end.
func (l *life) checkProducers(r *hostedReplica) {
	w, end := l.w, r.p.HighWatermark()
	info := l.img.Partition(r.tp.Topic, r.tp.Partition)
	if end == r.producersChecked || info == nil || info.Leader < 0 || info.Leader == l.n.id || !l.isSound(r) {
		return
	}
	leader := w.registeredReplica(l.img, info.Leader, r.tp)
	if leader == nil || end != w.committedEnd[r.key] || r.p.LogEndOffset() != end || leader.p.LogEndOffset() != end {
		return
	}
	r.producersChecked = end

	own, leaders := r.log().Producers(), leader.log().Producers()
	for _, p := range slices.Concat(own, leaders) {
		a, b := stateOf(own, p.ProducerID), stateOf(leaders, p.ProducerID)
		if a == b || w.endsInLostBatch(r, p.ProducerID) || w.endsInLostBatch(leader, p.ProducerID) {
			continue
		}
		sameTransaction := a.transactionStart == b.transactionStart || w.beganInDeleted(r, a) || w.beganInDeleted(r, b)
		sameSequence := a.epoch == b.epoch && a.lastSequence == b.lastSequence
		if !sameTransaction || !(sameSequence || w.mayHaveForgotten(r.key, end, p.ProducerID)) {
			w.Broken("Producer state", "%v up to %d: producer %d is %+v on node %d, and %+v on node %d", r.tp, end,
				p.ProducerID, a, l.n.id, b, info.Leader)
			return
		}
	}
}

// endsInLostBatch reports whether a producer's last batch was lost with its only copy. That replica still knows it, so
// that its retry fails.
func (w *world) endsInLostBatch(r *hostedReplica, id int64) bool {
	last := r.log().LastOffsetOf(id)
	return w.unreplicated[r.key].Skip(last) > last
}

// producerState is what replicas must agree on. All fields are -1 for an unknown producer.
type producerState struct {
	epoch            int16
	lastSequence     int32
	transactionStart int64
}

func stateOf(producers []storage.ProducerInfo, id int64) producerState {
	for _, p := range producers {
		if p.ProducerID == id {
			return producerState{p.ProducerEpoch, p.LastSequence, p.CurrentTxnStartOffset}
		}
	}
	return producerState{-1, -1, -1}
}

func (w *world) beganInDeleted(r *hostedReplica, p producerState) bool {
	return p.transactionStart >= 0 && p.transactionStart < w.firstKept(r.tp)
}

// mayHaveForgotten reports whether a producer's last batch below an offset, or a marker behind that batch, has expired
// or lies below firstRemembered.
func (w *world) mayHaveForgotten(key storage.TopicPartition, end, id int64) bool {
	first := w.firstRemembered(key)
	for offset := end - 1; offset >= first; offset-- {
		switch last := w.committed[key][offset]; {
		case last.producer != id:
		case !last.marker:
			return w.mayHaveExpired(last.millis)
		case offset < w.deletionsRemovedBelow[key]:
			return true
		case w.mayHaveExpired(last.millis - w.maxAheadMillis): // a marker has a broker's timestamp
			return true
		}
	}
	return first > 0
}

// firstRemembered returns the offset from which on every replica must know the producers of the committed batches. A
// producer snapshot outlasts the deleted ones, unless the replica has started over, or a fault may have taken it.
func (w *world) firstRemembered(key storage.TopicPartition) int64 {
	if w.cfg.isLossless() {
		return w.History.Forgotten[key.String()]
	}
	return w.firstKept(key)
}
