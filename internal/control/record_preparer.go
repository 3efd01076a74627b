package control

import (
	"cmp"
	"context"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// RecordPreparer encodes and partitions records as Produce does, for a topic that need not exist yet. Records without
// a key start at partition 0, so the same records always get the same partitions.
type RecordPreparer struct {
	topic       *metadata.TopicInfo
	defaults    Schemas
	encoder     recordEncoder
	partitioner Control // only its counter of records without a key is used
}

// NewRecordPreparer returns a RecordPreparer for one topic. schemas is nil if the registry is disabled.
func NewRecordPreparer(ctx context.Context, t NewTopic, defaults Schemas, schemas serde.Source) *RecordPreparer {
	return &RecordPreparer{defaults: defaults, encoder: newRecordEncoder(ctx, t.Name, schemas),
		topic: &metadata.TopicInfo{Name: t.Name, Partitions: make([]*metadata.PartitionInfo, t.Partitions)}}
}

// Prepare returns the topic's next record with its partition. The timestamp is 0 if the input has none. index is the
// record's position, for error messages.
func (p *RecordPreparer) Prepare(in record.Input, index int) (ingest.Record, int32, error) {
	r := newRecordOf(in)
	if err := cmp.Or(r.check(), p.encoder.encodeRecord(&r, p.defaults, index)); err != nil {
		return ingest.Record{}, 0, err
	}
	partition, err := p.partitioner.partitionOf(p.topic, r.encoded())
	return ingestRecord(r.encoded(), 0), partition, err
}
