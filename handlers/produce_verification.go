package handlers

import (
	"strings"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// batchVerification is the result of verifying that a transactional batch may be appended to a partition.
type batchVerification struct {
	// err is the error if the batch may not be appended.
	err error
	txncoord.Verification
}

// unverifiedBatch describes a batch that is awaiting verification. It copies the fields that it needs, because a
// pointer to the batch would make the batch escape to the heap.
type unverifiedBatch struct {
	*batchVerification
	part     Partition
	producer txncoord.Producer
	sequence int32
}

// needsVerification reports whether the batch must be verified with the coordinator, for the first time or again.
func (u unverifiedBatch) needsVerification() bool {
	return u.Decide(u.part.TxnPoint(u.producer.ID, u.producer.Epoch, u.sequence))
}

// verifyBatches verifies the batches of a transactional produce according to txncoord.ProduceRules, with a single
// coordinator call for all partitions that need verification. The result has one entry per partition in request order,
// or is nil if verification is disabled.
//
// It blocks until the coordinator responds. The connection's later requests wait too, because they may be for the same
// partition and must stay in order.
func (p *produceCall) verifyBatches(req *kmsg.ProduceRequest, batches []parsedBatch,
	name func(i int) string) []batchVerification {
	v2 := p.r.Version >= produceTxnV2Since
	rules := txncoord.ProduceRules{V2: v2, Verify: v2 || p.h.verificationEnabled(),
		SupportsAbortable: p.r.Version >= abortableProduceSince, AnyFirstSequence: p.h.release(p.r) < config.Kafka41}
	if !rules.Enabled() {
		return nil
	}
	result := make([]batchVerification, len(batches))
	var requested []storage.TopicPartition
	var open []unverifiedBatch // open[i] is the batch for requested[i]
	at := -1
	for i := range req.Topics {
		topic := name(i)
		for j := range req.Topics[i].Partitions {
			at++
			rp := &req.Topics[i].Partitions[j]
			sent := &batches[at]
			// A topic that already has response entries was rejected as unauthorized.
			if sent.err != nil || !sent.IsTransactional() || p.topics[i].rows != nil {
				continue
			}
			a := &result[at]
			part, err := p.h.Partitions.Partition(topic, rp.Partition)
			if err == nil {
				err = part.Serving()
			}
			// This broker can't verify the batch, for example because it isn't the leader. Fail the batch now. Otherwise the
			// broker could become the leader before the append, and would append an unverified batch.
			if err != nil {
				a.err = err
				continue
			}
			a.Verification = rules.Verification()
			u := unverifiedBatch{a, part, txncoord.Producer{ID: sent.ProducerID, Epoch: sent.ProducerEpoch}, sent.BaseSequence}
			if !u.needsVerification() {
				continue
			}
			// The coordinator retains these strings, but the request's strings point into a buffer that is reused.
			requested, open = append(requested, storage.TopicPartition{Topic: strings.Clone(topic), Partition: rp.Partition}),
				append(open, u)
		}
	}
	if len(requested) == 0 {
		return result
	}
	p.r.FlushResponses()
	id, deadline := strings.Clone(*req.TransactionID), p.h.Now().Add(coordinatorTimeout)
	for len(requested) > 0 {
		// All batches have the same producer (see transactionError).
		codes := p.h.addOrVerifySync(id, open[0].producer, requested, rules.V2, deadline)
		// Use a new slice, because the coordinator may still reference the old one.
		var retried []storage.TopicPartition
		var openAgain []unverifiedBatch
		for i, u := range open {
			message, err := rules.BatchError(codes[i])
			if message != "" {
				err = &errorWithMessage{err, message}
			}
			if p.h.retriableDuringPromotion(codes[i]) != codes[i] {
				err = kerr.NotLeaderForPartition
			}
			u.err = err
			if err == nil && u.needsVerification() {
				retried, openAgain = append(retried, requested[i]), append(openAgain, u)
			}
		}
		requested, open = retried, openAgain
	}
	return result
}
