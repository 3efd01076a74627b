package backup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// The records in tiered storage name their schemas by ID. If the restored registry gave such an ID to another schema,
// they would be decoded to wrong values. After any restore, the registry skips ahead from the highest ID that it knows,
// so it needs to learn only the highest ID in the store.

const (
	// Without a copy, the IDs continue at unknownIDs, plus one for each second since unknownIDsSince. That is above those
	// of an earlier restore without a copy. maxReservedID leaves room for new IDs.
	unknownIDs      = 1_000_000_000
	unknownIDsSince = 1_750_000_000
	maxReservedID   = 2_100_000_000
	// schemaReplicas is the replication factor of a new schemas topic, as in package registry.
	schemaReplicas = 3
)

// planSchemas adds the schemas in tiered storage that the backup lacks, and reserves the IDs that may be unknown.
func (t *tieredPlanner) planSchemas(ctx context.Context, found *tier.Recovered) error {
	if state, _ := t.image.MirrorState(t.SchemasTopic); state.IsMirror() { // the link's source has all schemas
		return nil
	}
	copies, complete, err := tier.RecoverSchemas(ctx, t.Tiered.Store, t.storeID)
	if err != nil {
		return fmt.Errorf("reading tiered storage: %w", err)
	}
	highest := int64(0)
	for _, s := range copies {
		c := catalog.New("")
		for _, r := range s.Records {
			_ = c.Apply(catalog.Record{Key: r.Key, Value: r.Value}) // the registry skips the same records
		}
		highest, t.schemas = max(highest, int64(c.HighestIDOfAll())), t.newerThanBackup(s)
	}
	reserved := highest
	switch {
	case !complete:
		reserved = max(reserved, min(unknownIDs+max(found.WrittenMillis/1000-unknownIDsSince, 0), maxReservedID))
		t.note("Warning: tiered storage has no current copy of the schema registry. Records whose schema isn't restored "+
			"can't be decoded until you import it with its former ID. New schemas get IDs above %d.", reserved)
	case highest == 0 && len(t.schemas) == 0:
		return nil
	default:
		t.note("The schema registry is restored.")
	}
	r := catalog.ReserveIDs(int32(reserved))
	t.schemas = append(t.schemas, tier.SchemaRecord{Millis: t.plan.millis, Key: r.Key, Value: r.Value})
	return t.addSchemasTopic()
}

// newerThanBackup returns the records of a copy that the backup doesn't have.
func (t *tieredPlanner) newerThanBackup(s *tier.Schemas) []tier.SchemaRecord {
	switch topic := t.source.Topic(t.SchemasTopic); {
	case topic == nil:
	case topic.ID == s.TopicID:
		end := t.plan.ends[t.schemasPartition()]
		return slices.DeleteFunc(s.Records, func(r tier.SchemaRecord) bool { return r.Offset < end })
	case s.Index <= t.source.Index: // the topic was re-created since
		return nil
	}
	return s.Records
}

func (r RestoreRequest) schemasPartition() storage.TopicPartition {
	return storage.TopicPartition{Topic: r.SchemasTopic}
}

// addSchemasTopic creates the registry's topic, unless the backup has it.
func (t *tieredPlanner) addSchemasTopic() error {
	if t.image.Topic(t.SchemasTopic) != nil {
		return nil
	}
	digest, brokers := sha256.Sum256([]byte(t.storeID)), t.result.Brokers // all brokers must choose the same ID
	id := metadata.TopicID(digest[:len(metadata.TopicID{})])
	info := restoredPartition(metadata.PartitionInfo{Replicas: brokers[:min(len(brokers), schemaReplicas)]}, brokers)
	empty := &partition{}
	empty.Topic = t.SchemasTopic
	t.plan.partitions = append(t.plan.partitions, empty)
	return t.apply([]metadata.Record{
		metadata.TopicRecord{Name: t.SchemasTopic, ID: id},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: t.SchemasTopic},
			Key: "cleanup.policy", Value: new("compact")},
		metadata.PartitionRecord{TopicID: id, PartitionInfo: info},
	})
}

// addSchemas appends records to the registry's topic.
func (w *logWriter) addSchemas(records []tier.SchemaRecord) error {
	for _, r := range records {
		if err := w.add(batch.NewBuilder().Append(r.Millis, r.Key, r.Value).Build()); err != nil {
			return err
		}
	}
	return nil
}
