package adopt

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// groupRecords holds the latest value of each group-level record, by group and record type.
type groupRecords map[string]map[int16][]byte

func (g groupRecords) batch(h batch.Header, b []byte) error {
	if h.IsControl() {
		return nil
	}
	return batch.EachRecord(b, maxRecordBytes, func(_ int, r batch.Record) error {
		kind, err := schema.KindOf(r.Key)
		group, groupErr := schema.GroupOf(r.Key)
		if err != nil || groupErr != nil {
			return nil
		}
		switch kind {
		case schema.KindGroupMetadata, schema.KindConsumerMetadata, schema.KindShareMetadata, schema.KindShareInitialized,
			schema.KindStreamsMetadata:
		default:
			return nil
		}
		if g[group] == nil {
			g[group] = map[int16][]byte{}
		}
		g[group][kind] = slices.Clone(r.Value)
		return nil
	})
}

// adoptLaterShareGroups updates the metadata of share groups, so that the groups resume from their previous position in
// newly imported topics. It does so only if an earlier run has already imported __consumer_offsets. It also imports
// share groups that were created since that run.
func (r *run) adoptLaterShareGroups(ctx context.Context, node *cluster.Node) error {
	fresh := r.newTopicIDs()
	if len(fresh) == 0 {
		return nil
	}
	return r.eachAdoptedPartition(metadata.ConsumerOffsetsTopic, func(p *partition) error {
		theirs, ours := groupRecords{}, groupRecords{}
		if err := r.eachSourceBatch(p, theirs.batch); err != nil {
			return err
		}
		if err := eachBatchIn(r.o.FS, p.dir+"/"+partitionName(p.tp), ours.batch); err != nil {
			return err
		}
		var records []keyValue
		for _, group := range slices.Sorted(maps.Keys(theirs)) {
			more, err := laterShareGroup(group, theirs[group], ours[group], fresh)
			if err != nil {
				return err
			}
			records = append(records, more...)
		}
		return r.appendRecords(ctx, node, p.tp, records)
	})
}

// laterShareGroup returns the records that add the newly imported topics (fresh) to a share group's metadata in
// kbroker. theirs holds the group's records in Kafka, and ours holds those in kbroker.
func laterShareGroup(group string, theirs, ours map[int16][]byte, fresh map[storage.TopicID]bool) ([]keyValue, error) {
	other := ours[schema.KindGroupMetadata] != nil || ours[schema.KindConsumerMetadata] != nil ||
		ours[schema.KindStreamsMetadata] != nil
	if theirs[schema.KindShareMetadata] == nil || other {
		return nil, nil
	}
	var from, to schema.ShareInitialized
	for _, v := range []struct {
		value []byte
		as    *schema.ShareInitialized
	}{{theirs[schema.KindShareInitialized], &from}, {ours[schema.KindShareInitialized], &to}} {
		if v.value == nil {
			continue
		}
		if err := schema.ReadValue(v.value, v.as); err != nil {
			return nil, err
		}
	}
	merge := func(to *[]schema.SharedTopic, from []schema.SharedTopic) {
		*to = slices.DeleteFunc(*to, func(t schema.SharedTopic) bool { return fresh[t.ID] })
		for _, t := range from {
			if fresh[t.ID] {
				*to = append(*to, t)
			}
		}
		slices.SortFunc(*to, func(a, b schema.SharedTopic) int { return strings.Compare(a.Name, b.Name) })
	}
	merge(&to.Initializing, from.Initializing)
	merge(&to.Initialized, from.Initialized)
	merge(&to.Deleting, from.Deleting)
	if ours[schema.KindShareInitialized] == nil && len(to.Initializing)+len(to.Initialized)+len(to.Deleting) == 0 {
		return nil, nil
	}
	key := func(kind int16) []byte { return schema.Key(kind, &schema.GroupKey{Kind: kind, Group: group}) }
	var records []keyValue
	if ours[schema.KindShareMetadata] == nil {
		records = append(records, keyValue{key(schema.KindShareMetadata), theirs[schema.KindShareMetadata]})
	}
	if value := schema.Value(&to); !bytes.Equal(value, ours[schema.KindShareInitialized]) {
		records = append(records, keyValue{key(schema.KindShareInitialized), value})
	}
	return records, nil
}
