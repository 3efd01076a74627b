package handlers

import (
	"errors"

	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/storage"
)

// checkRecords applies the topic's rules to a batch. Like admissions, it may block the connection's later requests,
// which must not be handled before this one.
func (p *produceCall) checkRecords(part Partition, topic string, sent *sentBatch) error {
	err := p.h.Ingest.Check(p.h.Context, p.h.Metadata.Image(), topic, p.r.ClientID, sent.Batch)
	if err == nil || !errors.Is(err, ingest.ErrRegistryUnavailable) {
		return err
	}
	// The client will retry. Until then the log must not accept a later batch as the producer's first one.
	if stored, ok := part.(interface{ Log() (*storage.Log, error) }); ok {
		if log, offline := stored.Log(); offline == nil {
			header := sent.Header
			log.RecordRejectedBatch(&header)
		}
	}
	return &rowError{err, "The topic validates schemas, and the schema registry is unavailable."}
}
