package handlers

import (
	"errors"

	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/storage"
)

// checkRecords checks that the topic accepts the batch, which includes schema validation. It may block while it reads
// the schema registry. Later requests on the connection then wait, which preserves request order.
func (p *produceCall) checkRecords(part Partition, topic string, sent *parsedBatch) error {
	err := p.h.Ingest.Check(p.h.Context, p.h.Metadata.Image(), topic, p.r.ClientID, sent.Batch)
	if err == nil || !errors.Is(err, ingest.ErrRegistryUnavailable) {
		return err
	}

	// The client will retry this batch. To keep the order, the log must reject the producer's later batches until then,
	// even if it has no state for this producer yet.
	if stored, ok := part.(interface{ Log() (*storage.Log, error) }); ok {
		if log, logErr := stored.Log(); logErr == nil {
			header := sent.Header
			log.RecordRejectedBatch(&header)
		}
	}
	return &errorWithMessage{err, "The topic requires schema validation, but the schema registry is unavailable."}
}
