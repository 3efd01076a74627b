package txncoord

import (
	"math"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ProtocolV2 is the transaction.version of KIP-890, in which every commit or abort bumps the producer epoch. A marker's
// epoch is then higher than the epoch of the transaction's records.
const ProtocolV2 = 2

// EndTxn is a request to commit or abort a transaction.
type EndTxn struct {
	ID       string
	Producer Producer
	Commit   bool
	// V2 is set if the client uses transaction version 2 (rule TXN-14 in kafka-rules.md).
	V2 bool
	// NewProducerID is a newly allocated producer ID, or -1 if none was allocated. It is used only if the client needs a
	// new one.
	NewProducerID int64
	// Reply is called once, with the producer ID and epoch that the client must use from now on.
	Reply func(p Producer, code int16)
	// OnNeedsID is called instead of Reply if a new producer ID is needed and NewProducerID is -1.
	OnNeedsID func()
}

func (r *EndTxn) respond(out *coord.Output, p Producer, code int16) {
	replyWithProducer(out, r.Reply, p, code)
}

// endTxn commits or aborts a transaction (TXN-11 to -13).
func (s *Shard) endTxn(out *coord.Output, r *EndTxn) {
	if r.ID == "" {
		r.respond(out, noProducer, kerr.InvalidRequest.Code)
		return
	}
	t := s.transactions[r.ID]
	rejectWith := func(out *coord.Output, code int16) { r.respond(out, noProducer, code) }
	rerun := func(out *coord.Output) { s.endTxn(out, r) }
	if s.deferIfWriting(out, t, rerun, rejectWith) || s.waitForMarkerSync(out, t, rerun, rejectWith) {
		return
	}
	if t == nil {
		r.respond(out, noProducer, kerr.InvalidProducerIDMapping.Code)
		return
	}

	// In transaction version 2, the epoch distinguishes a retry from a request to end the next transaction. The first
	// attempt has bumped the epoch or, if the epoch was exhausted, has replaced the producer ID.
	epochBumped := t.producerID == r.Producer.ID && t.producerEpoch == r.Producer.Epoch+1
	idReplaced := t.previousProducerID == r.Producer.ID && r.Producer.Epoch == epochLimit && t.producerEpoch == 0
	repeated := r.V2 && (epochBumped || idReplaced)

	switch {
	case t.isSuccessor(r.Producer): // this request ends the next transaction
		s.delay(out, t, s.cfg.Limits.MaxDelayMillis, rerun, rejectWith)
	case t.producerID != r.Producer.ID && !repeated:
		r.respond(out, noProducer, kerr.InvalidProducerIDMapping.Code)
	case r.V2 && !s.validEpoch(t, r, repeated), !r.V2 && t.producerEpoch != r.Producer.Epoch:
		r.respond(out, noProducer, kerr.ProducerFenced.Code)
	case repeated && t.producerEpoch > epochLimit && t.nextProducerID < 0:
		r.respond(out, noProducer, kerr.ProducerFenced.Code) // the producer was fenced with the reserved maximum epoch
	case repeated && r.Commit && t.state == CompleteAbort && s.cfg.FenceCommitAfterAbort:
		r.respond(out, noProducer, kerr.ProducerFenced.Code)
	case t.state == Ongoing:
		s.prepareEnd(out, t, r)
	case t.isPrepared() && (t.state == PrepareCommit) == r.Commit:
		s.delay(out, t, s.cfg.Limits.MaxDelayMillis, rerun, rejectWith)
	case !t.isPrepared() && t.state != Empty && (t.state == CompleteCommit) == r.Commit && (!r.V2 || repeated):
		s.handleEndRetry(out, t, r)
	case r.V2 && !r.Commit && !t.isPrepared() && !repeated:
		s.prepareEnd(out, t, r) // nothing to abort; only bump the epoch (TXN-13)
	default:
		r.respond(out, noProducer, kerr.InvalidTxnState.Code)
	}
}

// handleEndRetry responds to a retried EndTxn request whose result is already recorded. In transaction version 1, a
// retry looks the same as a request to end the next transaction. If another broker has taken over as coordinator, that
// next transaction may exist without this broker knowing of it. This broker therefore writes the current state again
// before it responds. That write succeeds only if all in-sync replicas confirm that this broker is still the leader.
func (s *Shard) handleEndRetry(out *coord.Output, t *transaction, r *EndTxn) {
	p := t.producer()
	if r.V2 {
		r.respond(out, p, 0)
		return
	}
	respond := func(out *coord.Output, err error) { r.respond(out, p, coord.ResponseCode(err)) }
	s.write(out, t, t.txnMetadata, nil, func(out *coord.Output, err error) {
		if err != nil {
			respond(out, err)
			return
		}
		s.awaitCommitted(out, respond)
	})
}

// validEpoch reports whether the epoch of a version 2 EndTxn request is valid: it must be the current epoch, or the
// previous one if the request is a retry.
func (s *Shard) validEpoch(t *transaction, r *EndTxn, isRetry bool) bool {
	current := t.producerID == r.Producer.ID && t.producerEpoch == r.Producer.Epoch
	switch t.state {
	case Ongoing, Empty:
		return current
	case PrepareCommit, PrepareAbort:
		return isRetry
	default:
		return current || isRetry
	}
}

// prepareEnd writes the PrepareCommit or PrepareAbort record that the producer requested.
func (s *Shard) prepareEnd(out *coord.Output, t *transaction, r *EndTxn) {
	next, last := t.txnMetadata, t.lastProducerEpoch
	next.state, next.version = PrepareAbort, 0
	if r.Commit {
		next.state = PrepareCommit
	}
	if t.state != Ongoing {
		next.partitions, next.startWall = nil, out.Wall
	}
	if r.V2 {
		if t.epochExhausted() {
			if r.NewProducerID < 0 {
				out.Reply(r.OnNeedsID)
				return
			}
			next.nextProducerID = r.NewProducerID
		}
		next.version = ProtocolV2
		next.producerEpoch, last = t.producerEpoch+1, t.producerEpoch
	}
	then := next.successor()
	s.writeDecision(out, t, next, last, func(out *coord.Output, err error) {
		if err != nil {
			r.respond(out, noProducer, coord.ResponseCode(err))
			return
		}
		respond := func(out *coord.Output) { r.respond(out, then, 0) }
		if !t.isPrepared() || t.txnMetadata.producerEpoch != next.producerEpoch {
			respond(out)
			return
		}
		s.delay(out, t, s.cfg.Limits.EndTxnWaitMillis, respond, func(out *coord.Output, _ int16) { respond(out) })
	})
}

// fence aborts an ongoing transaction on the coordinator's initiative, and fences its producer by bumping the epoch.
func (s *Shard) fence(out *coord.Output, t *transaction, done func(out *coord.Output, err error)) {
	next := t.txnMetadata
	next.state, next.version = PrepareAbort, ProtocolV2
	next.producerEpoch = min(t.producerEpoch, math.MaxInt16-1) + 1
	s.writeDecision(out, t, next, t.producerEpoch, done)
}

// abortTimedOut aborts a transaction that has exceeded its timeout (TXN-25).
func (s *Shard) abortTimedOut(out *coord.Output, t *transaction) {
	rerun := func(out *coord.Output) { s.abortTimedOut(out, t) }
	later := func(out *coord.Output, _ int16) { s.timers.SetReal(t.timeout, out.Real+s.cfg.Limits.AbortRetryMillis) }
	if s.deferIfWriting(out, t, rerun, func(*coord.Output, int16) {}) || t.state != Ongoing ||
		s.waitForMarkerSync(out, t, rerun, later) {
		return
	}
	id, producer := t.id, t.producer()
	s.fence(out, t, func(out *coord.Output, err error) {
		switch {
		case err == nil:
			out.Due.TransactionsAborted++
			s.log.Info("aborting transaction because it timed out", "transactional_id", id, "producer_id", producer.ID,
				"producer_epoch", producer.Epoch)
		case t.state == Ongoing: // the PrepareAbort record was not appended
			s.log.Warn("failed to abort timed-out transaction; retrying", "transactional_id", id, "error", err)
			later(out, 0)
		}
	})
}

// writeDecision writes a PrepareCommit or PrepareAbort record (the decision), and sends the markers once it is
// committed. done is called when the record is committed or the write has failed.
func (s *Shard) writeDecision(out *coord.Output, t *transaction, next txnMetadata, last int16,
	done func(out *coord.Output, err error)) {
	s.write(out, t, next, func(out *coord.Output) {
		t.lastProducerEpoch = last
		s.onDecisionAppended(out, t)
	}, done)
}

// onDecisionAppended starts completing a transaction whose decision has been appended to the log.
func (s *Shard) onDecisionAppended(out *coord.Output, t *transaction) {
	t.decision++
	t.lazy, t.nextTxnPartitions = false, nil
	t.pendingMarkers = make(map[TopicPartition]struct{}, len(t.partitions))
	for _, p := range t.partitions {
		t.pendingMarkers[p] = struct{}{}
	}
	s.sendMarkers(out, t)
}

// sendMarkers writes the markers of a decision, once the decision is committed.
func (s *Shard) sendMarkers(out *coord.Output, t *transaction) {
	decision := t.decision
	s.awaitCommitted(out, func(out *coord.Output, err error) {
		switch {
		case t.decision != decision || !t.isPrepared():
		case err != nil:
			s.retryLater(out, t)
		case len(t.pendingMarkers) == 0:
			s.complete(out, t)
		default:
			var left []TopicPartition
			for _, p := range t.partitions {
				if _, ok := t.pendingMarkers[p]; ok {
					left = append(left, p)
				}
			}
			m := s.markers(t, left)
			m.Lazy = s.canDeferWrite(t)
			t.lazy = t.lazy || m.Lazy
			out.Reply(func() { s.effects.WriteMarkers(m) })
		}
	})
}

// markers returns the markers of a transaction's last decision for the given partitions.
func (s *Shard) markers(t *transaction, partitions []TopicPartition) Markers {
	return Markers{
		Shard: s.partition, CoordinatorEpoch: s.leaderEpoch, ID: t.id, Decision: t.decision, ProducerID: t.producerID,
		Epoch: t.producerEpoch, Commit: t.state == PrepareCommit, TransactionVersion: t.version, Partitions: partitions,
	}
}

// onNextTxnStarted handles partitions that rejected their marker because the producer's next transaction has already
// started there. The next transaction can have started only if an earlier coordinator already wrote the marker.
func (s *Shard) onNextTxnStarted(out *coord.Output, id string, decision uint64, partitions []TopicPartition) {
	if s.awaitsMarkers(id, decision) {
		t := s.transactions[id]
		t.nextTxnPartitions = union(t.nextTxnPartitions, partitions)
		s.onMarkersWritten(out, id, decision, partitions)
	}
}

// onMarkersWritten handles partitions whose markers are committed or that have been deleted (TXN-23).
func (s *Shard) onMarkersWritten(out *coord.Output, id string, decision uint64, partitions []TopicPartition) {
	if !s.awaitsMarkers(id, decision) {
		return
	}
	t := s.transactions[id]
	for _, p := range partitions {
		delete(t.pendingMarkers, p)
	}
	if len(t.pendingMarkers) == 0 {
		s.complete(out, t)
	}
}

// awaitsMarkers reports whether the given decision is the transaction's current one, and its markers are still being
// written.
func (s *Shard) awaitsMarkers(id string, decision uint64) bool {
	t := s.transactions[id]
	return t != nil && t.decision == decision && t.isPrepared()
}

// complete moves a transaction to CompleteCommit or CompleteAbort once all its markers are written. If the producer's
// next transaction has already started, the state becomes Ongoing instead, and the transaction timeout restarts.
func (s *Shard) complete(out *coord.Output, t *transaction) {
	if s.deferIfWriting(out, t, func(out *coord.Output) { s.complete(out, t) }, func(*coord.Output, int16) {}) ||
		!t.isPrepared() {
		return
	}
	next, decision := t.txnMetadata, t.decision
	next.state, next.partitions = CompleteAbort, nil
	if t.state == PrepareCommit {
		next.state = CompleteCommit
	}
	if t.nextProducerID >= 0 { // the producer epoch is exhausted (TXN-06)
		next.previousProducerID, next.producerID, next.nextProducerID, next.producerEpoch = t.producerID, t.nextProducerID,
			noProducerID, 0
	}
	if len(t.nextTxnPartitions) > 0 {
		next.state, next.partitions, next.startWall = Ongoing, t.nextTxnPartitions, out.Wall
	}
	completed := func(out *coord.Output) {
		t.pendingMarkers = nil
		if t.state == Ongoing {
			s.startTimeout(out, t)
		}
		s.resume(out, t)
	}
	if t.lazy {
		s.deferWrite(out, t, next)
		completed(out)
		return
	}
	s.write(out, t, next, completed, func(out *coord.Output, err error) {
		if err != nil && t.decision == decision && t.isPrepared() {
			s.retryLater(out, t)
		}
	})
}
