package txncoord

import (
	"errors"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// AddPartitions is a request to add partitions to a producer's transaction.
type AddPartitions struct {
	ID         string
	Producer   Producer
	Partitions []TopicPartition
	// Implicit is set if the request comes from a partition leader that is about to append a transactional record, rather
	// than from the client. If that append never happens, the partition need not be part of the transaction.
	Implicit bool
	// NoWait makes the request fail immediately with CONCURRENT_TRANSACTIONS while the previous transaction's markers are
	// being written. It is set for inter-broker requests that batch several transactions, so that one cannot delay the
	// others.
	NoWait bool
	// Reply is called once: when the record that adds the partitions to the transaction is committed, or when they can't
	// be added.
	Reply func(code int16)

	// redundant is set before Reply is called if the transaction already had the partitions.
	redundant bool
}

func (r *AddPartitions) respond(out *coord.Output, code int16) { out.Reply(func() { r.Reply(code) }) }

// validateProducer returns the error code if the producer may not use the transaction, otherwise 0 (rule TXN-08 in
// kafka-rules.md).
func validateProducer(t *transaction, p Producer) int16 {
	switch {
	case t != nil && t.isSuccessor(p):
		return 0
	case t == nil, t.producerID != p.ID:
		return kerr.InvalidProducerIDMapping.Code
	case t.producerEpoch != p.Epoch:
		return kerr.ProducerFenced.Code
	}
	return 0
}

// addPartitions adds partitions to a transaction. It starts a new transaction if none is ongoing.
func (s *Shard) addPartitions(out *coord.Output, r *AddPartitions) {
	if r.ID == "" {
		r.respond(out, kerr.InvalidRequest.Code)
		return
	}
	t := s.transactions[r.ID]
	rerun := func(out *coord.Output) { s.addPartitions(out, r) }
	if s.deferIfWriting(out, t, rerun, r.respond) {
		return
	}
	if code := validateProducer(t, r.Producer); code != 0 {
		r.respond(out, code)
		return
	}
	if t.isPrepared() {
		if r.NoWait {
			r.respond(out, kerr.ConcurrentTransactions.Code)
			return
		}
		s.delay(out, t, s.cfg.Limits.MaxDelayMillis, rerun, r.respond)
		return
	}
	done := func(out *coord.Output, err error) { r.respond(out, addPartitionsErrorCode(err)) }
	next := t.txnMetadata
	if t.state != Ongoing {
		next.state, next.partitions, next.startWall = Ongoing, nil, out.Wall
	}
	newPartitions := next.missing(r.Partitions)
	if len(newPartitions) == 0 && t.state == Ongoing {
		r.redundant = true
		s.awaitCommitted(out, done) // the record that added them may not be committed yet
		return
	}
	if len(next.partitions)+len(newPartitions) > s.cfg.Limits.PartitionsPerTransaction {
		r.respond(out, kerr.PolicyViolation.Code)
		return
	}
	opens := t.state != Ongoing
	if opens {
		if err := s.effects.AdmitTransaction(s.partition); err != nil {
			done(out, err)
			return
		}
	}
	next.partitions = union(next.partitions, newPartitions)
	added := func(out *coord.Output) {
		if opens {
			s.startTimeout(out, t)
		}
	}
	if r.Implicit && t.unwritten != nil && t.unwritten.coversAll(newPartitions) {
		next.updateWall = out.Wall
		t.txnMetadata = next
		added(out)
		r.respond(out, 0)
		return
	}
	if !s.waitForMarkerSync(out, t, rerun, r.respond) {
		s.write(out, t, next, added, done)
	}
}

// addPartitionsErrorCode returns the error code of a failed AddPartitions. A transaction with too many partitions to
// fit into one __transaction_state record gets POLICY_VIOLATION.
func addPartitionsErrorCode(err error) int16 {
	if errors.Is(err, coord.ErrTooLarge) {
		return kerr.PolicyViolation.Code
	}
	return coord.ResponseCode(err)
}

// VerifyPartitions is a request to check whether partitions are part of a producer's transaction (KIP-890, part 1).
type VerifyPartitions struct {
	ID         string
	Producer   Producer
	Partitions []TopicPartition
	// NoWait has the same meaning as in AddPartitions.
	NoWait bool
	// Reply is called once, with a code for each of the partitions.
	Reply func(codes []int16)
}

// verifyPartitions reports which partitions are part of the transaction (TXN-16).
func (s *Shard) verifyPartitions(out *coord.Output, r *VerifyPartitions) {
	respond := func(out *coord.Output, all int16) {
		out.Reply(func() { r.Reply(slices.Repeat([]int16{all}, len(r.Partitions))) })
	}
	if r.ID == "" {
		respond(out, kerr.InvalidRequest.Code)
		return
	}
	t := s.transactions[r.ID]
	if s.deferIfWriting(out, t, func(out *coord.Output) { s.verifyPartitions(out, r) }, respond) {
		return
	}
	if code := validateProducer(t, r.Producer); code != 0 {
		respond(out, code)
		return
	}
	if t.isPrepared() {
		if r.NoWait {
			respond(out, kerr.ConcurrentTransactions.Code)
			return
		}
		s.delay(out, t, s.cfg.Limits.MaxDelayMillis, func(out *coord.Output) { s.verifyPartitions(out, r) }, respond)
		return
	}
	codes := make([]int16, len(r.Partitions))
	for i, p := range r.Partitions {
		if t.state != Ongoing || !t.has(p) {
			codes[i] = kerr.TransactionAbortable.Code
		}
	}
	s.awaitCommitted(out, func(out *coord.Output, err error) {
		if err != nil {
			respond(out, coord.ResponseCode(err))
			return
		}
		out.Reply(func() { r.Reply(codes) })
	})
}
