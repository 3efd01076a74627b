package setup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/serde"
	"github.com/kbroker/kbroker/storage"
)

// encodedRecords holds the records of a topic, ready to be appended.
type encodedRecords struct {
	// batches holds the batches of each partition that has records.
	batches map[int32]*ingest.Batcher
	// oldestMillis is the earliest timestamp, and oldestIndex the position of its record in the file.
	oldestMillis int64
	oldestIndex  int
}

// encodeRecords encodes and validates the records of a planned topic.
func (t Target) encodeRecords(ctx context.Context, planned topic, schemas *recordSchemas) (encodedRecords, error) {
	encoded := encodedRecords{batches: map[int32]*ingest.Batcher{}, oldestMillis: math.MaxInt64}
	if planned.records.Len() == 0 {
		return encoded, nil
	}
	var source serde.Source
	if t.Config.Registry.On {
		source = schemas
	}
	preparer := control.NewRecordPreparer(ctx, planned.NewTopic, planned.schemas, source)
	rules := t.rulesOf(planned, schemas.Registry)

	for i, given := range planned.records.All() {
		r, partition, err := preparer.Prepare(given, i, rules.nowMillis)
		if err == nil {
			err = rules.check(ctx, r)
		}
		if err != nil {
			return encoded, planned.records.source(i).errorf("%w", err)
		}

		if encoded.batches[partition] == nil {
			encoded.batches[partition] = ingest.NewBatcher(rules.maxBatchBytes)
		}
		encoded.batches[partition].Add(r)
		if r.TimestampMillis < encoded.oldestMillis {
			encoded.oldestMillis = r.TimestampMillis
			encoded.oldestIndex = i
		}
	}
	return encoded, nil
}

// settingsOf returns the settings that a planned topic will have.
func (t Target) settingsOf(planned topic) config.Layers {
	l := t.Node.Image().Layers(t.Config.Static, t.Node.NodeID(), "")
	l.Topic = planned.Config
	return l
}

// recordRules predicts which records a topic will reject, before the topic exists.
type recordRules struct {
	topic                                      string
	maxBatchBytes                              int
	compacted, usesCreateTime                  bool
	nowMillis, maxBeforeMillis, maxAfterMillis int64
	schemaRules                                ingest.SchemaRules
	schemas                                    *registry.Registry
}

func (t Target) rulesOf(planned topic, schemas *registry.Registry) recordRules {
	l := t.settingsOf(planned)
	return recordRules{
		topic: planned.Name, nowMillis: t.Node.WallMillis(),
		schemaRules: ingest.SchemaRulesFrom(planned.Config), schemas: schemas,
		maxBatchBytes:   min(l.Int(config.Topic, "max.message.bytes"), l.Int(config.Topic, "segment.bytes")),
		compacted:       strings.Contains(l.Effective(config.Topic, "cleanup.policy"), "compact"),
		usesCreateTime:  l.Effective(config.Topic, "message.timestamp.type") == "CreateTime",
		maxBeforeMillis: l.Long(config.Topic, "message.timestamp.before.max.ms"),
		maxAfterMillis:  l.Long(config.Topic, "message.timestamp.after.max.ms"),
	}
}

func (rules recordRules) check(ctx context.Context, r ingest.Record) error {
	b, _, err := ingest.NextBatch([]ingest.Record{r}, rules.maxBatchBytes)
	switch {
	case err != nil:
		return err
	case len(b.Bytes()) > rules.maxBatchBytes:
		return fmt.Errorf("the record takes %d bytes, but max.message.bytes and segment.bytes allow %d", len(b.Bytes()),
			rules.maxBatchBytes)
	case rules.compacted && r.Key == nil:
		return errors.New("a record of a compacted topic needs a key")
	case rules.usesCreateTime && rules.nowMillis-r.TimestampMillis > rules.maxBeforeMillis:
		return errors.New("the timestamp is earlier than message.timestamp.before.max.ms allows")
	case rules.usesCreateTime && r.TimestampMillis-rules.nowMillis > rules.maxAfterMillis:
		return errors.New("the timestamp is later than message.timestamp.after.max.ms allows")
	}
	err = rules.schemas.Validate(ctx, rules.topic, rules.schemaRules, b)
	if invalid, ok := errors.AsType[*storage.AppendError](err); ok && len(invalid.RecordErrors) > 0 {
		return errors.New("the record failed schema validation. " + invalid.RecordErrors[0].Message)
	}
	return err
}
