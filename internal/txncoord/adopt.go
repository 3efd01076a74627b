package txncoord

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Owner is the producer that owns a transactional ID.
type Owner struct {
	TransactionalID string
	Producer
	// LastEpoch is the epoch before the last bump, or -1 if there is none. The producer still uses it if the response with
	// the new epoch was lost.
	LastEpoch     int16
	TimeoutMillis int32
	// Open is set if the producer has an ongoing transaction.
	Open bool
}

// Owners lists the producers of all transactional IDs.
func (s *Shard) Owners() []Owner {
	all := make([]Owner, 0, len(s.transactions))
	for _, id := range s.ids() {
		t := s.transactions[id]
		all = append(all, Owner{id, t.producer(), t.lastProducerEpoch, t.timeoutMillis, t.state == Ongoing})
	}
	return all
}

// Adopt registers a running producer that this coordinator doesn't know, so that the producer can keep its ID and
// epoch. The producer was initialized either by the source cluster of a cluster link, or by this broker before a test
// reset the broker. The producer's last transaction is treated as aborted. done receives an error code.
func (s *Service) Adopt(o Owner, done func(code int16)) {
	if err := s.do(o.TransactionalID, func(m *Shard, out *coord.Output) { m.adopt(out, o, done) }); err != nil {
		done(coord.ResponseCode(err))
	}
}

// adopt implements Service.Adopt. If this coordinator already has the transactional ID with an ongoing transaction,
// that transaction is aborted first.
func (s *Shard) adopt(out *coord.Output, o Owner, done func(code int16)) {
	id, p := o.TransactionalID, o.Producer
	t := s.transactions[id]
	respond := func(out *coord.Output, code int16) { out.Reply(func() { done(code) }) }
	rerun := func(out *coord.Output) { s.adopt(out, o, done) }
	if s.deferIfWriting(out, t, rerun, respond) || s.waitForMarkerSync(out, t, rerun, respond) {
		return
	}
	switch {
	case t == nil && !s.ensureCapacity(out):
		respond(out, kerr.PolicyViolation.Code)
		return
	case t == nil:
		t = s.newTransaction(id, txnMetadata{})
	case t.isPrepared():
		s.delay(out, t, s.cfg.Limits.MaxDelayMillis, rerun, respond)
		return
	// Abort the transaction without bumping the epoch, because a bump would fence the producer.
	case t.state == Ongoing:
		aborted := t.txnMetadata
		aborted.state, aborted.version = PrepareAbort, 0
		s.writeDecision(out, t, aborted, noProducerEpoch, func(out *coord.Output, err error) {
			if err != nil {
				respond(out, coord.ResponseCode(err))
				return
			}
			rerun(out)
		})
		return
	}
	next := txnMetadata{
		producerID: p.ID, previousProducerID: noProducerID, nextProducerID: noProducerID, producerEpoch: p.Epoch,
		timeoutMillis: o.TimeoutMillis, state: CompleteAbort, startWall: -1,
	}
	s.write(out, t, next, func(out *coord.Output) {
		s.transactions[id] = t
		t.lastProducerEpoch = o.LastEpoch
		s.scheduleCleanup(out)
	}, func(out *coord.Output, err error) { respond(out, coord.ResponseCode(err)) })
}
