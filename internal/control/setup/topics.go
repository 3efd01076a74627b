package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/serde"
	"github.com/kbroker/kbroker/storage"
)

const (
	// recordsTimeout limits writing one topic's records, and the wait for another broker to write them.
	recordsTimeout = 30 * time.Second
	// pollInterval is the time between two queries for end offsets.
	pollInterval = 5 * time.Millisecond
)

// create sends the topics to the controller. It returns those that didn't exist, with their numbers of partitions.
func (t Target) create(ctx context.Context, op metadata.CreateTopics, topics ...topic) (created []topic, err error) {
	byName := map[string]topic{}
	for _, declared := range topics {
		d := control.Definition(declared.NewTopic)
		d.ClampReplicas = t.Config.ClampReplicas
		op.Topics, byName[d.Name] = append(op.Topics, d), declared
	}
	result, err := t.Node.Do(ctx, op)
	if err != nil {
		return nil, err
	}
	for _, row := range result.([]metadata.CreatedTopic) {
		switch declared := byName[row.Name]; {
		case row.Err == nil:
			declared.Partitions = row.Partitions
			created = append(created, declared)
		case row.Err.Kafka != kerr.TopicAlreadyExists:
			return nil, declared.causeOf(row.Err).errorf("%s", cmp.Or(row.Err.Message, row.Err.Error()))
		}
	}
	return created, nil
}

// causeOf returns the field for which the controller has rejected a topic.
func (t topic) causeOf(rejected *metadata.APIError) *node {
	switch rejected.Kafka {
	case kerr.InvalidTopicException:
		return t.source.at("name")
	case kerr.InvalidPartitions, kerr.PolicyViolation:
		return t.source.at("partitions")
	case kerr.InvalidReplicationFactor:
		return t.source.at("replicas")
	}
	for _, c := range t.source.at("config").children {
		if strings.Contains(rejected.Message, " "+c.name) {
			return c
		}
	}
	return t.source
}

// planTopics validates and returns the topics that don't exist.
func (t Target) planTopics(ctx context.Context, all []topic) ([]topic, error) {
	missing := slices.DeleteFunc(slices.Clone(all), func(d topic) bool { return t.Node.Image().Topic(d.Name) != nil })
	if len(missing) == 0 {
		return nil, nil
	}
	return t.create(ctx, metadata.CreateTopics{ValidateOnly: true}, missing...)
}

// createTopic creates a planned topic and writes its records, unless another broker has just created it.
func (t Target) createTopic(ctx context.Context, planned topic) error {
	batches, err := t.batchesOf(ctx, planned, t.Registry)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	// A shutdown must not interrupt the next steps, because a topic that exists never gets its records.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordsTimeout)
	defer cancel()
	created, err := t.create(ctx, metadata.CreateTopics{}, planned)
	if err != nil || len(created) == 0 || len(batches) == 0 {
		return err
	}
	t.awaitRecords(ctx, planned.Name, 0) // wait for the leaders, since repeating an append could duplicate it
	for _, b := range batches {
		if err := t.Append(ctx, b.to, b.bytes); err != nil {
			return planned.source.at("records").errorf("topic %s was created, but writing its records failed: %s. Delete "+
				"the topic to have it created again", planned.Name, err.Error())
		}
	}
	return nil
}

type plannedBatch struct {
	to    storage.TopicPartition
	bytes []byte
}

// batchesOf encodes and validates the records of a planned topic.
func (t Target) batchesOf(ctx context.Context, planned topic, schemas *registry.Registry) ([]plannedBatch, error) {
	var source serde.Source
	if t.Config.Registry.On {
		source = schemas
	}
	preparer := control.NewRecordPreparer(ctx, planned.NewTopic, planned.schemas, source)
	rules := t.rulesOf(planned, schemas)
	byPartition := make([][]ingest.Record, planned.Partitions)
	for i, given := range planned.Records {
		r, partition, err := preparer.Prepare(given, i, rules.nowMillis)
		if err == nil {
			err = rules.check(ctx, r)
		}
		if err != nil {
			return nil, planned.recordSources[i].errorf("%w", err)
		}
		byPartition[partition] = append(byPartition[partition], r)
	}
	var batches []plannedBatch
	for partition, records := range byPartition {
		to := storage.TopicPartition{Topic: planned.Name, Partition: int32(partition)}
		for len(records) > 0 {
			b, n, err := ingest.NextBatch(records, rules.maxBatchBytes)
			if err != nil {
				return nil, err
			}
			batches, records = append(batches, plannedBatch{to, b.Bytes()}), records[n:]
		}
	}
	return batches, nil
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
	l := t.Node.Image().Layers(t.Config.Static, t.Node.NodeID(), "")
	l.Topic = planned.Config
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

// countRecords returns the sum of a topic's end offsets. known is false unless all leaders have responded.
func (t Target) countRecords(name string) (n int, known bool) {
	var partitions []storage.TopicPartition
	for i := range t.Node.Image().PartitionCount(name) {
		partitions = append(partitions, storage.TopicPartition{Topic: name, Partition: i})
	}
	ends := t.EndOffsets(partitions)
	for _, end := range ends {
		n += int(end)
	}
	return n, len(ends) == len(partitions)
}

// awaitRecords waits until a topic's partitions have leaders and at least this many records, or recordsTimeout expires.
func (t Target) awaitRecords(ctx context.Context, name string, atLeast int) {
	ctx, cancel := context.WithTimeout(ctx, recordsTimeout)
	defer cancel()
	for {
		if n, known := t.countRecords(name); known && n >= atLeast {
			return
		}
		if !wake.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// compareTopic logs how a topic differs from its declaration. If the topic is new, it first waits for its records.
func (t Target) compareTopic(ctx context.Context, d topic) {
	img := t.Node.Image()
	existing := img.Topic(d.Name)
	if existing == nil {
		t.logDifference(d.source, "topic %s has just been deleted", d.Name)
		return
	}
	if n := len(existing.Partitions); d.Partitions > 0 && n != int(d.Partitions) {
		t.logDifference(d.source.at("partitions"), "topic %s has %s", d.Name, text.Counted(n, "partition"))
	}
	if n := len(existing.Partitions[0].Replicas); d.Replicas > 0 && n != min(int(d.Replicas), len(img.Brokers())) {
		t.logDifference(d.source.at("replicas"), "topic %s has %s", d.Name, text.Counted(n, "replica"))
	}
	l := img.Layers(t.Config.Static, t.Node.NodeID(), d.Name)
	for _, key := range slices.Sorted(maps.Keys(d.Config)) {
		if value := l.Topic[key]; value != d.Config[key] {
			t.logDifference(d.source.at("config").at(key), "topic %s has %s", d.Name, cmp.Or(value, "the default"))
		}
	}
	if len(d.Records) == 0 {
		return
	}
	if t.Before.Topic(d.Name) == nil {
		t.awaitRecords(ctx, d.Name, len(d.Records))
	}
	if n, known := t.countRecords(d.Name); known && n < len(d.Records) {
		t.logDifference(d.source.at("records"), "topic %s has had only %s", d.Name, text.Counted(n, "record"))
	}
}
