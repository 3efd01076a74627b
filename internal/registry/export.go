package registry

import (
	"context"

	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// SchemasVersion implements tier.SchemaSource.
func (r *Registry) SchemasVersion(ctx context.Context) (v tier.SchemasVersion, err error) {
	err = r.Query(ctx, func(*catalog.Catalog) error {
		v = tier.SchemasVersion{TopicID: r.known.at.Topic, End: r.known.at.Next, LeaderEpoch: r.known.at.Epoch}
		return nil
	})
	return v, err
}

// SchemaRecords implements tier.SchemaSource.
func (r *Registry) SchemaRecords(ctx context.Context) (exported []tier.SchemaRecord, err error) {
	var records []catalog.Record
	err = r.retry(ctx, requestTimeout, func(ctx context.Context, b Broker) (err error) {
		records, err = r.committedRecords(ctx, b, tier.MaxSchemaBytes)
		return err
	})
	for _, c := range records {
		exported = append(exported, tier.SchemaRecord{Offset: c.Offset, Millis: c.Millis, Key: c.Key, Value: c.Value})
	}
	return exported, err
}

// Covers implements tier.SchemaSource.
func (*Registry) Covers(newer, older []tier.SchemaRecord) bool {
	return catalog.FromRecords(imported(older)).CoveredBy(imported(newer))
}

// Reinstate implements tier.SchemaSource.
func (r *Registry) Reinstate(ctx context.Context, saved []tier.SchemaRecord) (int, []int32, error) {
	other := catalog.FromRecords(imported(saved))
	var missing []catalog.Record
	var reusedIDs []int32
	err := r.Query(ctx, func(c *catalog.Catalog) error {
		missing, reusedIDs = c.Missing(other)
		return nil
	})
	if err == nil && len(missing) > 0 {
		_, err = r.Change(ctx, catalog.Change{Kind: catalog.Reinstate, Records: missing}, Unrestricted)
	}
	return len(missing), reusedIDs, err
}

func imported(saved []tier.SchemaRecord) []catalog.Record {
	records := make([]catalog.Record, len(saved))
	for i, s := range saved {
		records[i] = catalog.Record{Key: s.Key, Value: s.Value}
	}
	return records
}
