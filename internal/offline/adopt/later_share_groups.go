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

// These are the types of the group-level records in __consumer_offsets.
const (
	classicGroup  = 2
	consumerGroup = 3
	shareGroup    = 11
	// sharedTopics is the record type ShareGroupStatePartitionMetadata, which lists the partitions for which a share group
	// has state in __share_group_state. The group coordinator initializes the state of any partition that isn't listed.
	sharedTopics = 15
	streamsGroup = 17
)

// sharedTopicsValue is Kafka's ShareGroupStatePartitionMetadataValue.
type sharedTopicsValue struct{ initializing, initialized, deleting []sharedTopic }

type sharedTopic struct {
	id         storage.TopicID
	name       string
	partitions []int32 // empty for topics that are being deleted
}

func (v *sharedTopicsValue) Fields(c *schema.Codec) {
	topic := func(c *schema.Codec, t *sharedTopic) {
		c.UUID(&t.id)
		c.String(&t.name)
	}
	partitions := func(c *schema.Codec, t *sharedTopic) {
		topic(c, t)
		schema.Array(c, &t.partitions, (*schema.Codec).Int32)
		c.Tags()
	}
	schema.Array(c, &v.initializing, partitions)
	schema.Array(c, &v.initialized, partitions)
	schema.Array(c, &v.deleting, func(c *schema.Codec, t *sharedTopic) {
		topic(c, t)
		c.Tags()
	})
	c.Tags()
}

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
		case classicGroup, consumerGroup, shareGroup, sharedTopics, streamsGroup:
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
	other := ours[classicGroup] != nil || ours[consumerGroup] != nil || ours[streamsGroup] != nil
	if theirs[shareGroup] == nil || other {
		return nil, nil
	}
	var from, to sharedTopicsValue
	for _, v := range []struct {
		value []byte
		as    *sharedTopicsValue
	}{{theirs[sharedTopics], &from}, {ours[sharedTopics], &to}} {
		if v.value == nil {
			continue
		}
		if err := schema.ReadValue(v.value, v.as); err != nil {
			return nil, err
		}
	}
	merge := func(to *[]sharedTopic, from []sharedTopic) {
		*to = slices.DeleteFunc(*to, func(t sharedTopic) bool { return fresh[t.id] })
		for _, t := range from {
			if fresh[t.id] {
				*to = append(*to, t)
			}
		}
		slices.SortFunc(*to, func(a, b sharedTopic) int { return strings.Compare(a.name, b.name) })
	}
	merge(&to.initializing, from.initializing)
	merge(&to.initialized, from.initialized)
	merge(&to.deleting, from.deleting)
	if ours[sharedTopics] == nil && len(to.initializing)+len(to.initialized)+len(to.deleting) == 0 {
		return nil, nil
	}
	key := func(kind int16) []byte { return schema.Key(kind, (*groupKey)(&group)) }
	var records []keyValue
	if ours[shareGroup] == nil {
		records = append(records, keyValue{key(shareGroup), theirs[shareGroup]})
	}
	if value := schema.Value(&to); !bytes.Equal(value, ours[sharedTopics]) {
		records = append(records, keyValue{key(sharedTopics), value})
	}
	return records, nil
}

// groupKey is a record key that consists only of the group ID.
type groupKey string

func (k *groupKey) Fields(c *schema.Codec) { c.String((*string)(k)) }
