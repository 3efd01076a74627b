package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/txncoord"
)

// adoptTime bounds how long it may take to make the topic of a coordinator.
const adoptTime = 3 * time.Second

// formerProducer is the producer that a transactional id had before a reset.
type formerProducer struct {
	txncoord.Owner
	// adopting says that a coordinator is being told of it. waiting are requests that came meanwhile, which go on with the
	// outcome's error code.
	adopting bool
	waiting  []func(code int16)
}

// formerProducers is a transaction coordinator that lets producers of before a reset go on. Clients take it for the end
// of a producer if its coordinator doesn't know it, and since KIP-890 they don't ask who the coordinator is before they
// write. So a transactional id is known again as soon as its producer uses it. A transaction that was open can only be
// aborted.
type formerProducers struct {
	*txncoord.Service
	past      *past
	makeTopic func(context.Context, string) error
}

// adopt calls then once the coordinator knows the id again, at once if there is nothing to do. If aborts is false and
// the id's transaction was open before the reset, it calls refuse instead. So it does if another broker is the
// coordinator.
func (f *formerProducers) adopt(id string, aborts bool, then func(), refuse func(code int16)) {
	f.past.mu.Lock()
	p := f.past.producers[id]
	switch {
	case p == nil:
		f.past.mu.Unlock()
		then()
	case p.Open && !aborts:
		f.past.mu.Unlock()
		refuse(kerr.TransactionAbortable.Code)
	case p.adopting:
		p.waiting = append(p.waiting, func(code int16) {
			if code != 0 {
				refuse(code)
				return
			}
			then()
		})
		f.past.mu.Unlock()
	default:
		p.adopting = true
		f.past.mu.Unlock()
		f.withTopic(func() {
			f.Adopt(p.Owner, func(code int16) { f.adopted(id, p, code, then, refuse) })
		},
			func(code int16) { f.adopted(id, p, code, then, refuse) })
	}
}

// adopted ends an adoption with an error code, and lets all go on that have waited for it.
func (f *formerProducers) adopted(id string, p *formerProducer, code int16, then func(), refuse func(code int16)) {
	f.past.mu.Lock()
	waiting := p.waiting
	p.adopting, p.waiting = false, nil
	if code == 0 {
		delete(f.past.producers, id)
	}
	f.past.mu.Unlock()
	if code == 0 {
		then()
	} else {
		refuse(code)
	}
	for _, w := range waiting {
		w(code)
	}
}

// awaits reports whether a transactional id of before the reset hasn't been used since.
func (p *past) awaits(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.producers[id] != nil
}

// withTopic calls then, on another goroutine, once there is the topic for transactional ids.
func (f *formerProducers) withTopic(then func(), refuse func(code int16)) {
	go func() {
		if err := f.makeTopic(context.Background(), txncoord.StateTopic); err != nil {
			refuse(kerr.CoordinatorNotAvailable.Code)
			return
		}
		then()
	}()
}

// InitProducerID is part of handlers.Transactions.
func (f *formerProducers) InitProducerID(r txncoord.InitProducerID) {
	f.adopt(r.ID, true, func() { f.Service.InitProducerID(r) },
		func(code int16) { r.Reply(txncoord.Producer{ID: -1, Epoch: -1}, code) })
}

// EndTxn is part of handlers.Transactions. A commit that is the producer's first request is one of a transaction of
// before the reset, even if that had ended and only the answer was lost.
func (f *formerProducers) EndTxn(r txncoord.EndTxn) {
	if r.Commit && f.past.awaits(r.ID) {
		r.Reply(txncoord.Producer{ID: -1, Epoch: -1}, kerr.TransactionAbortable.Code)
		return
	}
	f.adopt(r.ID, !r.Commit, func() { f.Service.EndTxn(r) },
		func(code int16) { r.Reply(txncoord.Producer{ID: -1, Epoch: -1}, code) })
}

// AddPartitions is part of handlers.Transactions and txncoord.Coordinator.
func (f *formerProducers) AddPartitions(r *txncoord.AddPartitions) {
	f.adopt(r.ID, false, func() { f.Service.AddPartitions(r) }, r.Reply)
}

// VerifyPartitions is part of handlers.Transactions and txncoord.Coordinator.
func (f *formerProducers) VerifyPartitions(r *txncoord.VerifyPartitions) {
	f.adopt(r.ID, false, func() { f.Service.VerifyPartitions(r) }, all(r))
}

// all answers with the same code for each partition.
func all(r *txncoord.VerifyPartitions) func(code int16) {
	return func(code int16) { r.Reply(slices.Repeat([]int16{code}, len(r.Partitions))) }
}

// formerAdmission asks coordinators before records are appended. Without the topic for transactional ids, nobody knows
// which broker the coordinator is.
type formerAdmission struct {
	producers *formerProducers
	*txncoord.Admission
}

// AddPartitions is part of handlers.Admission.
func (f formerAdmission) AddPartitions(r *txncoord.AddPartitions) {
	f.once(r.ID, func() { f.Admission.AddPartitions(r) }, r.Reply)
}

// VerifyPartitions is part of handlers.Admission.
func (f formerAdmission) VerifyPartitions(r *txncoord.VerifyPartitions) {
	f.once(r.ID, func() { f.Admission.VerifyPartitions(r) }, all(r))
}

// once calls then once the id's coordinator can be found.
func (f formerAdmission) once(id string, then func(), refuse func(code int16)) {
	if !f.producers.past.awaits(id) {
		then()
		return
	}
	f.producers.withTopic(then, refuse)
}
