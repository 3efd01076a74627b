package storage

import (
	"fmt"
	"math"

	"github.com/kbroker/kbroker/storage/batch"
)

// check returns an error if a batch from a client or a coordinator must not be appended at offset. m is the batch's
// transaction marker, or nil. It changes nothing.
func (s *producerState) check(r *LeaderAppend, h *batch.Header, m *marker, offset int64, removed removals) error {
	p := s.producers[h.ProducerID]
	if r.Verified != nil {
		if err := s.checkVerified(p, r.Verified, h, offset); err != nil {
			return err
		}
	}
	if p == nil {
		return s.checkNewProducer(r, h, offset)
	}

	if h.ProducerEpoch < p.epoch { // IDEM-09
		return fmt.Errorf("%w: Epoch of producer %d at offset %d in %v is %d, which is smaller than the last seen epoch %d",
			ErrInvalidProducerEpoch, h.ProducerID, offset, s.tp, h.ProducerEpoch, p.epoch)
	}
	if h.IsControl() {
		return s.checkMarker(p, r, h, m, offset)
	}

	if r.Origin == OriginClient {
		err := s.checkSequence(p, h, offset)
		if err != nil && s.mayJumpTo(p, h, removed, r.NowMillis) {
			err = s.checkFirstSequence(r, h, offset)
		}
		if err != nil {
			return err
		}
	}
	if p.inTxn() && !h.IsTransactional() {
		return fmt.Errorf("%w: Expected transactional write from producer %d at offset %d in partition %v",
			ErrInvalidTxnState, h.ProducerID, offset, s.tp)
	}
	return nil
}

// checkVerified returns an error if the producer's state has changed since the caller captured it. p may be nil.
func (s *producerState) checkVerified(p *producer, verified *TxnPoint, h *batch.Header, offset int64) error {
	if h.IsControl() && !p.isIdleAt(verified) {
		return fmt.Errorf("%w: producer %d is no longer in the transaction that the marker at offset %d in partition %v "+
			"should end", ErrStaleVerification, h.ProducerID, offset, s.tp)
	}

	// If the verified transaction has ended meanwhile, this batch would open one that no coordinator completes (TXN-20).
	opensTxn := h.IsTransactional() && (p == nil || !p.inTxn())
	if opensTxn && !verified.same(p.point()) {
		return fmt.Errorf("%w: a transaction marker of producer %d was written after verification; rejecting the record at "+
			"offset %d in partition %v", ErrStaleVerification, h.ProducerID, offset, s.tp)
	}
	return nil
}

// checkNewProducer is check for a producer without state in this log.
func (s *producerState) checkNewProducer(r *LeaderAppend, h *batch.Header, offset int64) error {
	if h.IsControl() {
		return nil // always accept a marker; apply evicts another producer if necessary
	}
	if err := s.checkFirstSequence(r, h, offset); err != nil {
		return err
	}

	// A producer with an open transaction can't be evicted, so their number needs its own limit.
	if h.IsTransactional() && s.atHardLimit(len(s.open)) {
		return fmt.Errorf("%w: partition %v has %d open transactions, which is the limit", ErrTooManyProducers,
			s.tp, len(s.open))
	}
	return nil
}

// checkFirstSequence checks a batch whose predecessor the log may not know. With two exceptions, it may have any
// sequence number (IDEM-07).
func (s *producerState) checkFirstSequence(r *LeaderAppend, h *batch.Header, offset int64) error {
	// A producer that bumps its epoch for each transaction must start at sequence 0.
	mustStartAtZero := r.Verified != nil && r.Verified.FromZero && h.IsTransactional()
	if mustStartAtZero && h.BaseSequence != 0 {
		return fmt.Errorf(
			"%w: Invalid sequence number for producer %d at offset %d in partition %v: %d (incoming seq. number). Expected "+
				"sequence 0 from a producer with no state in this partition",
			ErrOutOfOrderSequence, h.ProducerID, offset, s.tp, h.BaseSequence)
	}

	// A batch must not overtake an earlier one that is being verified or retried.
	earliest, seen := s.expected[h.ProducerID]
	overtakes := seen && h.ProducerEpoch == earliest.epoch && h.BaseSequence > earliest.sequence
	if overtakes && r.Origin == OriginClient {
		return fmt.Errorf(
			"%w: Out of order sequence number for producer %d at offset %d in partition %v: %d (incoming seq. number), %d "+
				"(earliest seen sequence)",
			ErrOutOfOrderSequence, h.ProducerID, offset, s.tp, h.BaseSequence, earliest.sequence)
	}
	return nil
}

// checkMarker is check for a control batch of a known producer.
func (s *producerState) checkMarker(p *producer, r *LeaderAppend, h *batch.Header, m *marker, offset int64) error {
	if r.BumpedEpoch && p.inTxn() && h.ProducerEpoch <= p.epoch { // TXN-33
		return fmt.Errorf(
			"%w: Epoch of producer %d at offset %d in %v is %d, which is not larger than the last seen epoch %d",
			ErrInvalidProducerEpoch, h.ProducerID, offset, s.tp, h.ProducerEpoch, p.epoch)
	}
	if m != nil && m.coordinatorEpoch < p.coordinatorEpoch {
		return fmt.Errorf(
			"%w: Invalid coordinator epoch for producerId %d at offset %d in partition %v: %d (zombie), %d (current)",
			ErrCoordinatorFenced, h.ProducerID, offset, s.tp, m.coordinatorEpoch, p.coordinatorEpoch)
	}
	return nil
}

// checkSequence returns an error unless a batch starts a new epoch at sequence 0 (IDEM-06), or follows the producer's
// last batch (IDEM-04).
func (s *producerState) checkSequence(p *producer, h *batch.Header, offset int64) error {
	if h.ProducerEpoch != p.epoch {
		if h.BaseSequence != 0 && p.epoch != batch.NoProducerEpoch {
			return fmt.Errorf(
				"%w: Invalid sequence number for new epoch of producer %d at offset %d in partition %v: %d (request epoch), %d "+
					"(seq. number), %d (current producer epoch)",
				ErrOutOfOrderSequence, h.ProducerID, offset, s.tp, h.ProducerEpoch, h.BaseSequence, p.epoch)
		}
		return nil
	}

	last, _ := p.last()
	if isNextSequence(last.lastSequence, h.BaseSequence) {
		return nil
	}
	return fmt.Errorf(
		"%w: Out of order sequence number for producer %d at offset %d in partition %v: %d (incoming seq. number), %d "+
			"(current end sequence number)",
		ErrOutOfOrderSequence, h.ProducerID, offset, s.tp, h.BaseSequence, last.lastSequence)
}

// isNextSequence reports whether next is the sequence number that directly follows last.
func isNextSequence(last, next int32) bool {
	if last == math.MaxInt32 {
		return next == 0
	}
	return next == last+1
}

// expectedSequence is the sequence number that a producer's first batch in the log must not exceed. It is the lowest
// number that the producer has sent in that epoch.
type expectedSequence struct {
	epoch    int16
	sequence int32
}

// maxExpected limits the size of producerState.expected. An entry is only needed between a producer's first request and
// its first successful append.
const maxExpected = 1000

// recordExpectedSequence records that a producer has sent a batch with that sequence, unless the log knows which one
// comes next (Kafka's VerificationStateEntry).
func (s *producerState) recordExpectedSequence(id int64, epoch int16, sequence int32) {
	if sequence == batch.NoSequence || s.knowsNextSequence(id) {
		return
	}
	if earliest, seen := s.expected[id]; seen {
		isEarlier := epoch == earliest.epoch && sequence < earliest.sequence
		if isEarlier || epoch > earliest.epoch {
			s.expected[id] = expectedSequence{epoch: epoch, sequence: sequence}
		}
		return
	}

	if s.expected == nil {
		s.expected = map[int64]expectedSequence{}
	}
	if len(s.expected) >= maxExpected {
		clear(s.expected) // the evicted producers are treated as new ones
	}
	s.expected[id] = expectedSequence{epoch: epoch, sequence: sequence}
}
