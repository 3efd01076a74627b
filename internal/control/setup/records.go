package setup

import (
	"context"
	"errors"
	"fmt"
	"iter"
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

// encodedRecords holds the validated records of a topic.
type encodedRecords struct {
	// partitions is indexed by partition.
	partitions []partitionRecords
	// nowMillis is the timestamp of the records that have none.
	nowMillis int64
	// oldestMillis is the earliest timestamp, and oldestIndex the position of its record in the file.
	oldestMillis int64
	oldestIndex  int
}

type partitionRecords struct {
	records []*preparedRecord
	// maxBytes is an upper bound for their size in batches.
	maxBytes int
}

func newEncodedRecords(planned topic) *encodedRecords {
	e := &encodedRecords{partitions: make([]partitionRecords, planned.Partitions), oldestMillis: math.MaxInt64}
	// Keys spread the records almost evenly, so few partitions outgrow this.
	share := planned.records.Len() / len(e.partitions)
	for i := range e.partitions {
		e.partitions[i].records = make([]*preparedRecord, 0, share+share/8)
	}
	return e
}

func (e *encodedRecords) add(index int, r *preparedRecord, millis int64) {
	p := &e.partitions[r.partition]
	p.records = append(p.records, r)
	p.maxBytes += r.MaxBytes()
	if !r.hasTimestamp {
		e.nowMillis = millis
	}
	if millis < e.oldestMillis {
		e.oldestMillis = millis
		e.oldestIndex = index
	}
}

func (e *encodedRecords) newBatcher(maxBatchBytes int) *ingest.Batcher {
	largest := 0
	for _, p := range e.partitions {
		largest = max(largest, p.maxBytes)
	}
	return ingest.NewBatcher(maxBatchBytes, largest)
}

// take iterates over the records of a partition with their timestamps, and releases them.
func (e *encodedRecords) take(partition int) iter.Seq2[*ingest.Record, int64] {
	records := e.partitions[partition].records
	e.partitions[partition].records = nil
	return func(yield func(*ingest.Record, int64) bool) {
		for _, r := range records {
			if !yield(&r.Record, r.millisAt(e.nowMillis)) {
				return
			}
		}
	}
}

// prepareRecords calls do for each record of a planned topic, which it takes from the cache or else encodes.
func (t Target) prepareRecords(ctx context.Context, planned topic, schemas *recordSchemas, c *cache,
	do func(int, *preparedRecord) error) error {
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
		r := &preparedRecord{Record: encoded, partition: partition, hasTimestamp: !given.Timestamp.IsZero()}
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
		all.pack()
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

// check validates a record with the timestamp millis.
func (rules *recordRules) check(ctx context.Context, r *ingest.Record, millis int64) (err error) {
	// Most records need no batch of their own, which costs more than all other steps of a reset.
	var b batch.Batch
	if mayBeTooLarge := batch.HeaderSize+r.MaxBytes() > rules.maxBatchBytes; mayBeTooLarge || rules.schemaRules.Enabled() {
		stamped := *r
		stamped.TimestampMillis = millis
		b, _, err = ingest.NextBatch([]ingest.Record{stamped}, rules.maxBatchBytes)
	}
	switch {
	case err != nil:
		return err
	case len(b.Bytes()) > rules.maxBatchBytes:
		return fmt.Errorf("the record takes %d bytes, but max.message.bytes and segment.bytes allow %d", len(b.Bytes()),
			rules.maxBatchBytes)
	case rules.compacted && r.Key == nil:
		return errors.New("a record of a compacted topic needs a key")
	case rules.usesCreateTime && rules.nowMillis-millis > rules.maxBeforeMillis:
		return errors.New("the timestamp is earlier than message.timestamp.before.max.ms allows")
	case rules.usesCreateTime && millis-rules.nowMillis > rules.maxAfterMillis:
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
