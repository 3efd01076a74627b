package handlers

import (
	"errors"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// parsedBatch is the batch for one partition of a produce request. err is set if the batch is malformed or not allowed
// in this request version. Its records are validated later, when it is appended to the log.
type parsedBatch struct {
	batch.Batch
	err error
	// verification is the result of verifyBatches. It is nil for a batch that isn't subject to verification.
	verification *batchVerification
}

// parseBatches parses the batch of each partition, and appends the results to batches in request order.
func (h *Handlers) parseBatches(batches []parsedBatch, req *kmsg.ProduceRequest) []parsedBatch {
	for i := range req.Topics {
		t := &req.Topics[i]
		batches = slices.Grow(batches, len(t.Partitions))
		for j := range t.Partitions {
			b, err := h.parseBatch(req.Version, t.Partitions[j].Records)
			if err != nil {
				err = wrapParseError(err)
			}
			if b.Codec() == batch.Zstd && req.Version < produceZstdSince {
				err = storage.ErrUnsupportedCodec // see rule PROD-11 in kafka-rules.md
			}
			batches = append(batches, parsedBatch{Batch: b, err: err})
		}
	}
	return batches
}

// produceBatchesSince is the first version that requires record batches. Earlier versions may carry message sets of
// magic 0 or 1.
const produceBatchesSince = 3

// parseBatch parses the records of one partition. A legacy message set is up-converted to a record batch.
func (h *Handlers) parseBatch(version int16, records []byte) (batch.Batch, error) {
	if version >= produceBatchesSince || !batch.IsLegacy(records) {
		return batch.Parse(records)
	}

	release := h.settings.conversions.acquire()
	defer release()
	converted, err := batch.FromLegacy(records)
	if err != nil {
		return batch.Batch{}, err
	}
	return batch.Parse(converted)
}

// wrapParseError wraps a parse error in an errorWithMessage, so that the client receives the error's message along with
// the code. An error without a message is returned unchanged.
func wrapParseError(err error) error {
	var rejected *batch.Error
	if errors.As(err, &rejected) && rejected.Message != "" {
		return &errorWithMessage{err, strings.ToUpper(rejected.Message[:1]) + rejected.Message[1:]}
	}
	return err
}

// transactional reports whether one of the batches belongs to a transaction.
func transactional(batches []parsedBatch) bool {
	return slices.ContainsFunc(batches, func(b parsedBatch) bool { return b.IsTransactional() })
}

// mixedProducers reports whether the valid transactional batches differ in their producer ID or epoch.
func mixedProducers(batches []parsedBatch) bool {
	var first *parsedBatch
	for i := range batches {
		b := &batches[i]
		if b.err != nil || !b.IsTransactional() {
			continue
		}
		if first == nil {
			first = b
		}
		if b.ProducerID != first.ProducerID || b.ProducerEpoch != first.ProducerEpoch {
			return true
		}
	}
	return false
}
