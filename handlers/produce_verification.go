package handlers

import (
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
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

// verifyBatches verifies the batches of a transactional produce according to txncoord.ProduceRules, and sets their
// field verification. It does nothing if verification is disabled.
//
// It blocks until the coordinator responds. The connection's later requests wait too, because they may be for the same
// partition and must stay in order.
func (p *produceCall) verifyBatches(img *metadata.Image, batches []parsedBatch) {
	v2 := p.r.Version >= produceTxnV2Since
	rules := txncoord.ProduceRules{
		V2:                v2,
		Verify:            v2 || p.h.verificationEnabled(),
		SupportsAbortable: p.r.Version >= abortableProduceSince,
		AnyFirstSequence:  p.h.release(p.r) < config.Kafka41,
	}
	if !rules.Enabled() {
		return
	}

	results := make([]batchVerification, len(batches))
	for i := range batches {
		if sent := &batches[i]; sent.err == nil && sent.IsTransactional() {
			sent.verification = &results[i]
		}
	}

	unverified, partitions := p.verifyLocally(img, rules, batches)
	if len(unverified) > 0 {
		p.verifyWithCoordinator(rules, unverified, partitions)
	}
}

// verifyLocally verifies the batches as far as their partitions' producer state allows. It returns the batches that the
// coordinator must verify, and the partition of each.
func (p *produceCall) verifyLocally(img *metadata.Image, rules txncoord.ProduceRules,
	batches []parsedBatch) (unverified []unverifiedBatch, partitions []storage.TopicPartition) {
	for i := range p.topics {
		t := &p.topics[i]
		topic, _ := p.topicName(img, t) // checkTopic rejects an unknown ID
		topicBatches := batches[:len(t.rows)]
		batches = batches[len(t.rows):]

		for j := range t.rows {
			row, sent := &t.rows[j], &topicBatches[j]
			if row.failed() || sent.verification == nil {
				continue
			}

			// If this broker can't verify the batch, for example because it isn't the leader, fail the batch now. Otherwise
			// the broker could become the leader before the append, and would append an unverified batch.
			part, err := p.h.Partitions.Partition(topic, row.partition)
			if err == nil {
				err = part.Serving()
			}
			if err != nil {
				sent.verification.err = err
				continue
			}

			sent.verification.Verification = rules.Verification()
			u := unverifiedBatch{
				batchVerification: sent.verification,
				part:              part,
				producer:          txncoord.Producer{ID: sent.ProducerID, Epoch: sent.ProducerEpoch},
				sequence:          sent.BaseSequence,
			}
			if u.needsVerification() {
				unverified = append(unverified, u)
				// The coordinator retains the name, but the request's strings point into a buffer that is reused.
				partitions = append(partitions, storage.TopicPartition{Topic: strings.Clone(topic), Partition: row.partition})
			}
		}
	}
	return unverified, partitions
}

// verifyWithCoordinator verifies the batches with a single coordinator call. It repeats the call for those whose
// producer state has changed in the meantime (see txncoord.Verification.Decide). partitions[i] is the partition of
// unverified[i].
func (p *produceCall) verifyWithCoordinator(rules txncoord.ProduceRules, unverified []unverifiedBatch,
	partitions []storage.TopicPartition) {
	p.r.FlushResponses()
	transactionalID := strings.Clone(*p.request().TransactionID)
	producer := unverified[0].producer // all batches have the same one (see transactionError)
	deadline := p.h.Now().Add(coordinatorTimeout)

	for len(unverified) > 0 {
		codes := p.h.addOrVerifySync(transactionalID, producer, partitions, rules.V2, deadline)

		var stillUnverified []unverifiedBatch
		var stillPartitions []storage.TopicPartition // a new slice, because the coordinator may still reference the old one
		for i, u := range unverified {
			u.err = p.verificationError(rules, codes[i])
			if u.err == nil && u.needsVerification() {
				stillUnverified = append(stillUnverified, u)
				stillPartitions = append(stillPartitions, partitions[i])
			}
		}
		unverified, partitions = stillUnverified, stillPartitions
	}
}

// verificationError returns a batch's error for the coordinator's error code, or nil if the batch may be appended.
func (p *produceCall) verificationError(rules txncoord.ProduceRules, code int16) error {
	if p.h.retriableDuringPromotion(code) != code {
		return kerr.NotLeaderForPartition // the producer retries after this error
	}
	message, err := rules.BatchError(code)
	if message != "" {
		return &errorWithMessage{err, message}
	}
	return err
}
