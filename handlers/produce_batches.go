package handlers

import (
	"errors"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sentBatch is the batch of one partition of a produce request. err is set if the batch isn't allowed in the request.
// The log validates its contents.
type sentBatch struct {
	batch.Batch
	err error
}

// appendBatches appends the batch of each partition, in the request's order, to batches.
func (h *Handlers) appendBatches(batches []sentBatch, req *kmsg.ProduceRequest) []sentBatch {
	for i := range req.Topics {
		t := &req.Topics[i]
		batches = slices.Grow(batches, len(t.Partitions))
		for j := range t.Partitions {
			b, err := h.parseBatch(req.Version, t.Partitions[j].Records)
			if err != nil {
				err = malformed(err)
			}
			if b.Codec() == batch.Zstd && req.Version < zstdSince {
				err = storage.ErrUnsupportedCodec // PROD-11
			}
			batches = append(batches, sentBatch{b, err})
		}
	}
	return batches
}

// produceBatchesSince is the first version that can't carry message sets of magic 0 or 1.
const produceBatchesSince = 3

// parseBatch returns the batch of a partition. It converts a message set.
func (h *Handlers) parseBatch(version int16, records []byte) (batch.Batch, error) {
	if version >= produceBatchesSince || !batch.IsLegacy(records) {
		return batch.Parse(records)
	}
	defer h.settings.conversions.acquire()()
	converted, err := batch.FromLegacy(records)
	if err != nil {
		return batch.Batch{}, err
	}
	return batch.Parse(converted)
}

// malformed returns err with the message that is sent to the client along with the error code, if there is one.
func malformed(err error) error {
	var rejected *batch.Error
	if errors.As(err, &rejected) && rejected.Message != "" {
		return &rowError{err, strings.ToUpper(rejected.Message[:1]) + rejected.Message[1:]}
	}
	return err
}

// transactional reports whether one of the batches belongs to a transaction.
func transactional(batches []sentBatch) bool {
	return slices.ContainsFunc(batches, func(b sentBatch) bool { return b.IsTransactional() })
}
