package reset

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/txncoord"
)

// formerProducer is the producer that used a transactional ID before a reset.
type formerProducer struct {
	txncoord.Owner
	// expired is set if an advance of the clock had expired the transactional ID.
	expired bool
	// adopting is set while the coordinator re-creates the transactional ID. waiting holds the requests that arrived in
	// the meantime. Each is resumed with the error code of the re-creation, which is 0 on success.
	adopting bool
	waiting  []func(code int16)
}

// formerProducers wraps the transaction coordinator so that producers can continue across a reset. Clients treat it as
// a fatal error if the coordinator doesn't know their producer ID, and since KIP-890 they produce without contacting
// the coordinator first. A transactional ID is therefore re-created as soon as its producer uses it. A transaction that
// was open at the reset can only be aborted.
type formerProducers struct {
	*txncoord.Service
	carryover   *Carryover
	createTopic func(context.Context, string) error
}

// adopt re-creates the transactional ID in the coordinator, and calls the function "then" on success. It calls reject
// instead in two cases: if another broker is the coordinator, or if the ID had an open transaction before the reset and
// the request does not abort it (aborts is false).
func (f *formerProducers) adopt(id string, aborts bool, then func(), reject func(code int16)) {
	f.carryover.mu.Lock()
	p := f.carryover.producers[id]
	switch {
	case p == nil:
		f.carryover.mu.Unlock()
		then()
	case p.Open && !aborts:
		f.carryover.mu.Unlock()
		reject(kerr.TransactionAbortable.Code)
	case p.adopting:
		p.waiting = append(p.waiting, func(code int16) {
			if code != 0 {
				reject(code)
				return
			}
			then()
		})
		f.carryover.mu.Unlock()
	default:
		p.adopting = true
		f.carryover.mu.Unlock()
		f.withTopic(func() {
			f.Adopt(p.Owner, func(code int16) { f.adopted(id, p, code, then, reject) })
		},
			func(code int16) { f.adopted(id, p, code, then, reject) })
	}
}

// adopted is called when the re-creation of a transactional ID has ended. code is 0 on success. It resumes the requests
// that were waiting for the result.
func (f *formerProducers) adopted(id string, p *formerProducer, code int16, then func(), reject func(code int16)) {
	f.carryover.mu.Lock()
	waiting := p.waiting
	p.adopting, p.waiting = false, nil
	if code == 0 {
		delete(f.carryover.producers, id)
	}
	f.carryover.mu.Unlock()
	if code == 0 {
		then()
	} else {
		reject(code)
	}
	for _, w := range waiting {
		w(code)
	}
}

// isPending reports whether a transactional ID existed before the reset and hasn't been used since.
func (p *Carryover) isPending(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.producers[id] != nil
}

// withTopic calls the function "then" on another goroutine once __transaction_state exists.
func (f *formerProducers) withTopic(then func(), reject func(code int16)) {
	go func() {
		if err := f.createTopic(context.Background(), txncoord.StateTopic); err != nil {
			reject(kerr.CoordinatorNotAvailable.Code)
			return
		}
		then()
	}()
}

// InitProducerID implements handlers.Transactions.
func (f *formerProducers) InitProducerID(r txncoord.InitProducerID) {
	f.adopt(r.ID, true, func() { f.Service.InitProducerID(r) },
		func(code int16) { r.Reply(txncoord.Producer{ID: -1, Epoch: -1}, code) })
}

// EndTxn implements handlers.Transactions. If a commit is the producer's first request after the reset, the commit
// belongs to a transaction from before the reset. EndTxn rejects such a commit with TRANSACTION_ABORTABLE, even if the
// transaction had completed and only the response was lost.
func (f *formerProducers) EndTxn(r txncoord.EndTxn) {
	if r.Commit && f.carryover.isPending(r.ID) {
		r.Reply(txncoord.Producer{ID: -1, Epoch: -1}, kerr.TransactionAbortable.Code)
		return
	}
	f.adopt(r.ID, !r.Commit, func() { f.Service.EndTxn(r) },
		func(code int16) { r.Reply(txncoord.Producer{ID: -1, Epoch: -1}, code) })
}

// AddPartitions implements handlers.Transactions and txncoord.Coordinator.
func (f *formerProducers) AddPartitions(r *txncoord.AddPartitions) {
	f.adopt(r.ID, false, func() { f.Service.AddPartitions(r) }, r.Reply)
}

// VerifyPartitions implements handlers.Transactions and txncoord.Coordinator.
func (f *formerProducers) VerifyPartitions(r *txncoord.VerifyPartitions) {
	f.adopt(r.ID, false, func() { f.Service.VerifyPartitions(r) }, sameCode(r))
}

// sameCode returns a function that responds to r with the same error code for each partition.
func sameCode(r *txncoord.VerifyPartitions) func(code int16) {
	return func(code int16) { r.Reply(slices.Repeat([]int16{code}, len(r.Partitions))) }
}

// formerAdmission wraps the requests that are sent to the transaction coordinator before records are appended. It first
// creates __transaction_state, which is needed to find the coordinator.
type formerAdmission struct {
	producers *formerProducers
	*txncoord.Admission
}

// AddPartitions implements handlers.Admission.
func (f formerAdmission) AddPartitions(r *txncoord.AddPartitions) {
	f.whenCoordinatorKnown(r.ID, func() { f.Admission.AddPartitions(r) }, r.Reply)
}

// VerifyPartitions implements handlers.Admission.
func (f formerAdmission) VerifyPartitions(r *txncoord.VerifyPartitions) {
	f.whenCoordinatorKnown(r.ID, func() { f.Admission.VerifyPartitions(r) }, sameCode(r))
}

// whenCoordinatorKnown calls the function "then" as soon as the transactional ID's coordinator can be found.
func (f formerAdmission) whenCoordinatorKnown(id string, then func(), reject func(code int16)) {
	if !f.producers.carryover.isPending(id) {
		then()
		return
	}
	f.producers.withTopic(then, reject)
}
