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
	"github.com/kbroker/kbroker/storage/batch"
)

// encodedRecords holds the records of a topic, ready to be appended.
type encodedRecords struct {
	// batches holds the batches of each partition that has records.
	batches       map[int32]*ingest.Batcher
	maxBatchBytes int
	// oldestMillis is the earliest timestamp, and oldestIndex the position of its record in the file.
	oldestMillis int64
	oldestIndex  int
}

func newEncodedRecords(maxBatchBytes int) *encodedRecords {
	return &encodedRecords{batches: map[int32]*ingest.Batcher{}, maxBatchBytes: maxBatchBytes, oldestMillis: math.MaxInt64}
}

func (e *encodedRecords) add(index int, r preparedRecord) {
	if e.batches[r.partition] == nil {
		e.batches[r.partition] = ingest.NewBatcher(e.maxBatchBytes)
	}
	e.batches[r.partition].Add(r.Record)
	if r.TimestampMillis < e.oldestMillis {
		e.oldestMillis = r.TimestampMillis
		e.oldestIndex = index
	}
}

// prepareRecords calls do for each record of a planned topic, which it takes from the cache or else encodes.
func (t Target) prepareRecords(ctx context.Context, planned topic, schemas *recordSchemas, c *cache,
	do func(int, preparedRecord) error) error {
	if cached := c.recordsOf(ctx, planned, schemas); cached != nil {
		for i, r := range cached.records {
			if err := do(i, r); err != nil {
				return planned.records.source(i).errorf("%w", err)
			}
		}
		return nil
	}

	var source serde.Source
	if t.Config.Registry.On {
		source = schemas
	}
	preparer := control.NewRecordPreparer(ctx, planned.NewTopic, planned.schemas, source)
	all := &preparedRecords{partitions: planned.Partitions, schemas: schemas.used}
	freeBytes := c.dropRecords(planned.Name)
	for i, given := range planned.records.All() {
		encoded, partition, err := preparer.Prepare(given, i)
		r := preparedRecord{Record: encoded, partition: partition, hasTimestamp: !given.Timestamp.IsZero()}
		if err == nil {
			err = do(i, r)
		}
		if err != nil {
			return planned.records.source(i).errorf("%w", err)
		}
		if all.bytes += r.MaxBytes() + preparedOverhead; all.bytes <= freeBytes {
			all.records = append(all.records, r)
		}
	}
	if all.bytes <= freeBytes {
		c.putRecords(planned.Name, all)
	}
	return nil
}

// settingsOf returns the settings that a planned topic will have.
func (t Target) settingsOf(planned topic) config.Layers {
	l := t.image().Layers(t.Config.Static, t.Node.NodeID(), "")
	l.Topic = planned.Config
	return l
}

func (t Target) maxBatchBytes(planned topic) int {
	l := t.settingsOf(planned)
	return min(l.Int(config.Topic, "max.message.bytes"), l.Int(config.Topic, "segment.bytes"))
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
		maxBatchBytes:   t.maxBatchBytes(planned),
		compacted:       strings.Contains(l.Effective(config.Topic, "cleanup.policy"), "compact"),
		usesCreateTime:  l.Effective(config.Topic, "message.timestamp.type") == "CreateTime",
		maxBeforeMillis: l.Long(config.Topic, "message.timestamp.before.max.ms"),
		maxAfterMillis:  l.Long(config.Topic, "message.timestamp.after.max.ms"),
	}
}

func (rules *recordRules) check(ctx context.Context, r ingest.Record) (err error) {
	// Most records need no batch of their own, which costs more than all other steps of a reset.
	var b batch.Batch
	if mayBeTooLarge := batch.HeaderSize+r.MaxBytes() > rules.maxBatchBytes; mayBeTooLarge || rules.schemaRules.Enabled() {
		b, _, err = ingest.NextBatch([]ingest.Record{r}, rules.maxBatchBytes)
	}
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
	case !rules.schemaRules.Enabled():
		return nil
	}
	err = rules.schemas.Validate(ctx, rules.topic, rules.schemaRules, b)
	if invalid, ok := errors.AsType[*storage.AppendError](err); ok && len(invalid.RecordErrors) > 0 {
		return errors.New("the record failed schema validation. " + invalid.RecordErrors[0].Message)
	}
	return err
}
