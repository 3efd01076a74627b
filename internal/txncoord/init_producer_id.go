package txncoord

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Producer is a producer ID and its epoch. Both are -1 for no producer.
type Producer struct {
	ID    int64
	Epoch int16
}

var noProducer = Producer{noProducerID, noProducerEpoch}

// InitProducerID is an InitProducerId request for a transactional ID.
type InitProducerID struct {
	ID            string
	TimeoutMillis int32
	// Expected is the producer ID and epoch that the client already has (KIP-360), or noProducer if it has none.
	Expected Producer
	// NewProducerID is a newly allocated producer ID, or -1 if none was allocated. It is used only if the client needs a
	// new one.
	NewProducerID int64
	// Reply is called once.
	Reply func(p Producer, code int16)
	// OnNeedsID is called instead of Reply if a new producer ID is needed and NewProducerID is -1.
	OnNeedsID func()
}

func (r *InitProducerID) respond(out *coord.Output, p Producer, code int16) {
	replyWithProducer(out, r.Reply, p, code)
}

// replyWithProducer responds with p, or with noProducer if code is an error.
func replyWithProducer(out *coord.Output, reply func(p Producer, code int16), p Producer, code int16) {
	if code != 0 {
		p = noProducer
	}
	out.Reply(func() { reply(p, code) })
}

// initProducerID assigns a producer ID and a new epoch to a transactional ID, which fences the previous producer (rule
// TXN-02 in kafka-rules.md). An ongoing transaction is aborted first (TXN-03).
func (s *Shard) initProducerID(out *coord.Output, r *InitProducerID) {
	t := s.transactions[r.ID]
	rejectWith := func(out *coord.Output, code int16) { r.respond(out, noProducer, code) }
	rerun := func(out *coord.Output) { s.initProducerID(out, r) }
	if s.deferIfWriting(out, t, rerun, rejectWith) || s.waitForMarkerSync(out, t, rerun, rejectWith) {
		return
	}
	switch {
	case t == nil:
		s.initNew(out, r)
	case t.isSuccessor(r.Expected):
		s.delayInit(out, t, r)
	case r.Expected != noProducer && r.Expected.ID != t.producerID &&
		!(r.Expected.ID == t.previousProducerID && r.Expected.Epoch >= epochLimit):
		// The client's producer ID doesn't belong to this transactional ID (TXN-05).
		r.respond(out, noProducer, kerr.ProducerFenced.Code)
	case t.isPrepared():
		s.delayInit(out, t, r)
	case t.state == Ongoing:
		s.fence(out, t, func(out *coord.Output, err error) {
			if err != nil {
				r.respond(out, noProducer, coord.ResponseCode(err))
				return
			}
			s.delayInit(out, t, r)
		})
	default:
		s.initIdle(out, t, r)
	}
}

func (s *Shard) delayInit(out *coord.Output, t *transaction, r *InitProducerID) {
	rerun := func(out *coord.Output) { s.initProducerID(out, r) }
	if !t.isPrepared() { // the markers are already written
		rerun(out)
		return
	}
	s.delay(out, t, s.cfg.Limits.MaxDelayMillis, rerun, func(out *coord.Output, code int16) {
		r.respond(out, noProducer,
			code)
	})
}

func (s *Shard) initNew(out *coord.Output, r *InitProducerID) {
	if !s.ensureCapacity(out) {
		r.respond(out, noProducer, kerr.PolicyViolation.Code)
		return
	}
	if r.NewProducerID < 0 {
		out.Reply(r.OnNeedsID)
		return
	}
	t := s.newTransaction(r.ID, txnMetadata{})
	next := txnMetadata{
		producerID: r.NewProducerID, previousProducerID: noProducerID, nextProducerID: noProducerID, producerEpoch: 0,
		timeoutMillis: r.TimeoutMillis, state: Empty, startWall: -1,
	}
	s.write(out, t, next, func(out *coord.Output) {
		s.transactions[t.id] = t
		s.scheduleCleanup(out)
	}, initDone(r, next))
}

// initIdle bumps the epoch of an ID that has no ongoing transaction. If the epoch is exhausted, it assigns a new
// producer ID (TXN-06).
func (s *Shard) initIdle(out *coord.Output, t *transaction, r *InitProducerID) {
	next, last := t.txnMetadata, noProducerEpoch
	expected := r.Expected != noProducer
	// isRetry is true if the client is retrying a request whose response was lost. No other client can have
	// sent a request since, because that would have set lastProducerEpoch to -1.
	isRetry := expected && r.Expected.Epoch != t.producerEpoch && r.Expected.Epoch == t.lastProducerEpoch
	switch {
	case t.epochExhausted() && (!expected || r.Expected.Epoch == t.producerEpoch), isRetry && t.producerEpoch > epochLimit:
		if r.NewProducerID < 0 {
			out.Reply(r.OnNeedsID)
			return
		}
		next.producerID, next.producerEpoch = r.NewProducerID, 0
		if expected {
			last = t.producerEpoch
		}
	case !expected:
		next.producerEpoch++
	case r.Expected.Epoch == t.producerEpoch:
		next.producerEpoch, last = t.producerEpoch+1, t.producerEpoch
	case isRetry:
		last = t.lastProducerEpoch
	default:
		r.respond(out, noProducer, kerr.ProducerFenced.Code)
		return
	}
	next.previousProducerID = t.producerID
	next.timeoutMillis, next.state, next.partitions, next.startWall = r.TimeoutMillis, Empty, nil, -1
	s.write(out, t, next, func(*coord.Output) { t.lastProducerEpoch = last }, initDone(r, next))
}

func initDone(r *InitProducerID, next txnMetadata) func(*coord.Output, error) {
	return func(out *coord.Output, err error) { r.respond(out, next.producer(), coord.ResponseCode(err)) }
}
