package clients

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// noProducer represents the absence of a producer ID.
var noProducer = txncoord.Producer{ID: -1, Epoch: -1}

// transactional is a producer with a transactional ID.
type transactional struct {
	*Client
	*sender
	// id is the transactional ID. v2 means that it uses transaction version 2.
	id            string
	v2            bool
	timeoutMillis int32
	// ready means that it has a producer ID that isn't fenced, as far as it knows.
	ready bool
	added map[storage.TopicPartition]bool // with transaction version 1, the partitions that were added
	// number counts the transactions.
	number int
	// doubted is set if an InitProducerId timed out. It may still arrive, and fence this producer.
	doubted bool
}

// newTransactional creates a producer that has no producer ID yet.
func newTransactional(c *Client, id string, v2 bool, timeoutMillis int32) *transactional {
	return &transactional{Client: c, sender: newSender(c, id, v2), id: id, v2: v2, timeoutMillis: timeoutMillis,
		added: map[storage.TopicPartition]bool{}}
}

// coordinator returns the target of the transaction's requests. With transaction version 1, a delayed request is
// indistinguishable from one of the next transaction. So in that version, requests arrive while the client is waiting,
// or never.
func (p *transactional) coordinator() To { return To{ID: p.id, promptly: !p.v2} }

func initRequest(expected txncoord.Producer) *kmsg.InitProducerIDRequest {
	return &kmsg.InitProducerIDRequest{Version: 5, ProducerID: expected.ID, ProducerEpoch: expected.Epoch}
}

// initialize gets a producer ID, or bumps the epoch of the expected one (KIP-360). It gives up after a while, or when
// it is fenced.
func (p *transactional) initialize(expected txncoord.Producer) bool {
	req := initRequest(expected)
	req.TransactionalID, req.TransactionTimeoutMillis = &p.id, p.timeoutMillis
	for range 40 {
		r, err := call[*kmsg.InitProducerIDResponse](p.Client, p.coordinator(), req)
		p.doubted = p.doubted || err != nil
		switch {
		case err != nil || retriableCode(r.ErrorCode):
			p.sleep(p.Client.w.Between(20*millisecond, 200*millisecond))
		case r.ErrorCode != 0:
			p.Client.w.Note("%s: InitProducerId: %v", p.Name, kerr.ErrorForCode(r.ErrorCode))
			return false
		default:
			p.setProducer(txncoord.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch})
			p.ready = true
			clear(p.added)
			p.Client.w.Note("%s is producer %d epoch %d", p.Name, r.ProducerID, r.ProducerEpoch)
			return true
		}
	}
	return false
}

// begin begins a transaction of the history.
func (p *transactional) begin() *history.Transaction {
	p.number++
	return &history.Transaction{Name: fmt.Sprintf("transaction %d of %s", p.number, p.Name), Begin: p.Client.w.Now,
		CommitRequestedAt: history.Never, End: history.Never}
}

// addPartition sends an AddPartitionsToTxn.
func (p *transactional) addPartition(tp storage.TopicPartition) (code int16, err error) {
	r, err := call[*kmsg.AddPartitionsToTxnResponse](p.Client, p.coordinator(), &kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: p.id, ProducerID: p.producer.ID, ProducerEpoch: p.producer.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}},
	})
	if err != nil {
		return 0, err
	}
	return r.Topics[0].Partitions[0].ErrorCode, nil
}

// addOffsets sends an AddOffsetsToTxn.
func (p *transactional) addOffsets(group string) (code int16, err error) {
	r, err := call[*kmsg.AddOffsetsToTxnResponse](p.Client, p.coordinator(), &kmsg.AddOffsetsToTxnRequest{
		Version: 4, TransactionalID: p.id, ProducerID: p.producer.ID, ProducerEpoch: p.producer.Epoch, Group: group,
	})
	return r.ErrorCode, err
}

// join makes a partition part of the transaction, with add if the protocol needs a request for that.
func (p *transactional) join(tp storage.TopicPartition, add func() (code int16, err error)) bool {
	if p.v2 || p.added[tp] {
		p.added[tp] = true
		return true
	}
	for range 30 {
		code, err := add()
		switch {
		case err != nil || retriableCode(code) || code == kerr.UnknownTopicOrPartition.Code:
			p.sleep(p.Client.w.Between(10*millisecond, 100*millisecond))
		case code != 0:
			p.failed = kerr.ErrorForCode(code)
			return false
		default:
			p.added[tp] = true
			return true
		}
	}
	p.failed = kerr.RequestTimedOut
	return false
}

// write writes values to a partition as part of a transaction.
func (p *transactional) write(t *history.Transaction, tp storage.TopicPartition, keys, values []string) bool {
	if !p.join(tp, func() (int16, error) { return p.addPartition(tp) }) {
		return false
	}
	p.add(tp, t, keys, values)
	return p.failed == nil
}

// end commits or aborts, and returns when the outcome is known. The caller may only request a commit if all writes are
// acknowledged. Afterwards, ready reports whether the producer can continue.
func (p *transactional) end(t *history.Transaction, commit bool) {
	w := p.Client.w
	unresolved := len(p.queue) > 0 || p.failed != nil
	if len(p.added) == 0 {
		t.Outcome, t.End = history.Rejected, w.Now
		p.ready = !unresolved
		return
	}
	if commit {
		t.CommitRequestedAt = w.Now
	} else {
		t.Outcome = history.Rejected
	}
	clear(p.added)
	p.last = nil // a batch isn't deduplicated once its transaction has ended
	r, attempts, responded := p.endTxn(p.coordinator(), commit)
	switch {
	case !responded:
		p.ready = false
	case r.ErrorCode == 0:
		w.Note("%s: %s has ended, commit %v", p.Name, t.Name, commit)
		t.End = w.Now
		if commit {
			t.Outcome = history.Done
			w.Count.Commits++
		} else {
			w.Count.Aborts++
		}
		switch {
		case p.v2:
			p.setProducer(txncoord.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch})
		case unresolved: // in-flight batches must not become part of the next transaction
			p.ready = p.initialize(p.producer)
		}
	default:
		w.Count.Fenced++
		w.Note("%s: %s can't be ended, commit %v: %v", p.Name, t.Name, commit, kerr.ErrorForCode(r.ErrorCode))
		if attempts == 1 {
			t.Outcome, t.End = history.Rejected, w.Now
		}
		p.ready = false
	}
}

// endTxn requests the end of the transaction until it gets a final response, or gives up.
func (p *transactional) endTxn(to To, commit bool) (r *kmsg.EndTxnResponse, attempts int, responded bool) {
	req := &kmsg.EndTxnRequest{Version: 4, TransactionalID: p.id, ProducerID: p.producer.ID,
		ProducerEpoch: p.producer.Epoch, Commit: commit}
	if p.v2 {
		req.Version = 5
	}
	for attempts = 1; attempts <= 60; attempts++ {
		r, err := call[*kmsg.EndTxnResponse](p.Client, to, req)
		if err == nil && !retriableCode(r.ErrorCode) {
			return r, attempts, true
		}
		p.sleep(p.Client.w.Between(10*millisecond, 200*millisecond))
	}
	return nil, attempts, false
}

// abortNothing aborts an empty transaction, as clients do if they don't know whether their records arrived (TXN-13).
// Call it right after a transaction has ended: then only another instance can have fenced the producer.
func (p *transactional) abortNothing() {
	// A real client stays with the coordinator that has just responded. A former one wouldn't know the producer's epoch.
	to := p.coordinator()
	to.NotOlder = true
	r, _, responded := p.endTxn(to, false)
	if responded && r.ErrorCode == 0 {
		p.setProducer(txncoord.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch})
		return
	}
	if responded {
		p.checkEmptyAbort(r.ErrorCode)
	}
	p.ready = false
}

// checkEmptyAbort checks the error of abortNothing. Most are acceptable, because the transactional ID may have expired.
func (p *transactional) checkEmptyAbort(code int16) {
	if code == kerr.ProducerFenced.Code && !p.doubted {
		p.Client.w.Broken("Fencing", "%s can't abort nothing as producer %d epoch %d", p.Name, p.producer.ID,
			p.producer.Epoch)
	}
}

// TransactionalProducer writes transactions, and commits most of them. Sometimes it is suspended in the middle of one
// while another instance with the same ID continues.
func TransactionalProducer(t *Task, id string, v2 bool, timeoutMillis int64, to []storage.TopicPartition) {
	Habits{MaxBatches: 4, Commit: 0.75, MaxPause: 300 * millisecond}.TransactionalProducer(t, id, v2, timeoutMillis, to)
}

// Habits describe a transactional producer.
type Habits struct {
	// MaxBatches limits the size of a transaction.
	MaxBatches int
	// Commit is the probability that it wants to commit a transaction, and Restart that it restarts afterwards.
	Commit, Restart float64
	// MaxPause limits the time between two transactions, in µs.
	MaxPause int64
	// Linger limits how long a transaction stays open after its last batch, in µs.
	Linger int64
	// CommitsOnce makes it stop after its first commit.
	CommitsOnce bool
}

// TransactionalProducer runs a TransactionalProducer with these habits.
func (h Habits) TransactionalProducer(t *Task, id string, v2 bool, timeoutMillis int64, to []storage.TopicPartition) {
	w := t.w
	p := newTransactional(newClient(t, w.Timeout), id, v2, int32(timeoutMillis))
	for !w.Healing {
		if !p.ready {
			p.sleep(w.Between(0, 2*second))
			if w.Healing || !p.initialize(noProducer) {
				continue
			}
		}
		x := p.begin()
		ok := true
		for range 1 + w.Rand.IntN(h.MaxBatches) {
			keys, values := w.values(t.Name, 1+w.Rand.IntN(2))
			if ok = p.write(x, to[w.Rand.IntN(len(to))], keys, values); !ok {
				break
			}
			if w.Chance(0.2) {
				p.sleep(w.Between(0, 300*millisecond))
			}
			if w.Chance(0.03) && !w.Healing {
				w.Note("%s is suspended", t.Name)
				p.sleep(w.Between(0, 2*timeoutMillis*millisecond))
			}
		}
		if ok && w.Chance(0.15) && !w.Healing { // disconnect and abort; the records that were sent may still arrive
			p.disconnect()
			p.sleep(w.Between(0, 2*w.Slow))
			p.end(x, false)
			continue
		}
		ok = ok && p.flush(10*second)
		if h.Linger > 0 {
			p.sleep(w.Rand.Int64N(h.Linger))
		}
		if ok && w.Chance(0.1) {
			p.resend()
		}
		if !ok && p.failed != nil && fenced(p.failed) {
			w.Note("%s is fenced: %v", t.Name, p.failed)
			w.Count.Fenced++
			x.Outcome, x.End = history.Rejected, w.Now
			p.ready = false
			continue
		}
		p.end(x, ok && w.Chance(h.Commit))
		if h.CommitsOnce && x.Outcome == history.Done {
			return
		}
		if w.Chance(0.3) {
			p.rest(w.Between(0, h.MaxPause))
		}
		if h.Restart > 0 && w.Chance(h.Restart) {
			p.ready = false
		}
	}
}
