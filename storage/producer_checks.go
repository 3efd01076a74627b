package storage

import (
	"fmt"
	"math"

	"github.com/kbroker/kbroker/storage/batch"
)

// check returns an error if a batch from a client or a coordinator must not be appended at offset. It changes nothing.
func (s *producerState) check(r *LeaderAppend, h *batch.Header, m *marker, offset int64) error {
	p := s.producers[h.ProducerID]
	if r.Verified != nil && h.IsControl() && !p.isIdleAt(r.Verified) {
		return fmt.Errorf("%w: producer %d is no longer in the transaction that the marker at offset %d in partition %v "+
			"should end", ErrStaleVerification, h.ProducerID, offset, s.tp)
	}
	if r.Verified != nil && h.IsTransactional() && (p == nil || p.txnFirstOffset < 0) && !r.Verified.same(p.point()) {
		return fmt.Errorf("%w: a transaction marker of producer %d was written after verification; rejecting the record at "+
			"offset %d in partition %v", ErrStaleVerification, h.ProducerID, offset, s.tp)
	}
	if p == nil {
		if h.IsControl() {
			return nil // always accept a marker; apply evicts another producer if necessary
		}
		// A producer that bumps its epoch for each transaction must start at sequence 0 (IDEM-07).
		if r.Verified != nil && r.Verified.FromZero && h.IsTransactional() && h.BaseSequence != 0 {
			return fmt.Errorf(
				"%w: Invalid sequence number for producer %d at offset %d in partition %v: %d (incoming seq. number). Expected "+
					"sequence 0 from a producer with no state in this partition",
				ErrOutOfOrderSequence, h.ProducerID, offset, s.tp, h.BaseSequence)
		}
		if e, ok := s.expected[h.ProducerID]; ok && r.Origin == OriginClient && h.ProducerEpoch == e.epoch &&
			h.BaseSequence > e.sequence {
			return fmt.Errorf(
				"%w: Out of order sequence number for producer %d at offset %d in partition %v: %d (incoming seq. number), %d "+
					"(earliest seen sequence)",
				ErrOutOfOrderSequence, h.ProducerID, offset, s.tp, h.BaseSequence, e.sequence)
		}
		if h.IsTransactional() && s.atHardLimit(len(s.open)) {
			return fmt.Errorf("%w: partition %v has %d open transactions, which is the limit", ErrTooManyProducers,
				s.tp, len(s.open))
		}
		return nil
	}
	if h.ProducerEpoch < p.epoch {
		return fmt.Errorf("%w: Epoch of producer %d at offset %d in %v is %d, which is smaller than the last seen epoch %d",
			ErrInvalidProducerEpoch, h.ProducerID, offset, s.tp, h.ProducerEpoch, p.epoch)
	}
	if h.IsControl() {
		if r.BumpedEpoch && p.txnFirstOffset >= 0 && h.ProducerEpoch <= p.epoch {
			return fmt.Errorf(
				"%w: Epoch of producer %d at offset %d in %v is %d, which is not larger than the last seen epoch %d",
				ErrInvalidProducerEpoch, h.ProducerID, offset, s.tp, h.ProducerEpoch, p.epoch) // required by rule TXN-33
		}
		if m != nil && m.coordinatorEpoch < p.coordinatorEpoch {
			return fmt.Errorf(
				"%w: Invalid coordinator epoch for producerId %d at offset %d in partition %v: %d (zombie), %d (current)",
				ErrCoordinatorFenced, h.ProducerID, offset, s.tp, m.coordinatorEpoch, p.coordinatorEpoch)
		}
		return nil
	}
	if r.Origin == OriginClient {
		if err := s.checkSequence(p, h, offset); err != nil {
			return err
		}
	}
	if p.txnFirstOffset >= 0 && !h.IsTransactional() {
		return fmt.Errorf("%w: Expected transactional write from producer %d at offset %d in partition %v",
			ErrInvalidTxnState, h.ProducerID, offset, s.tp)
	}
	return nil
}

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
	return int64(next) == int64(last)+1 || next == 0 && last == math.MaxInt32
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

// recordExpectedSequence records that a producer without records in this log has sent a batch with that sequence
// (Kafka's VerificationStateEntry).
func (s *producerState) recordExpectedSequence(id int64, epoch int16, sequence int32) {
	e, ok := s.expected[id]
	switch {
	case ok && epoch < e.epoch, ok && epoch == e.epoch && sequence >= e.sequence:
		return
	case s.expected == nil:
		s.expected = map[int64]expectedSequence{}
	case !ok && len(s.expected) >= maxExpected:
		clear(s.expected) // the evicted producers are treated as new ones
	}
	s.expected[id] = expectedSequence{epoch, sequence}
}
