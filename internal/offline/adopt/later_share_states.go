package adopt

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A share group's progress in a partition is stored in __share_group_state as a snapshot followed by updates, each with
// the topic ID in its key. Like committed offsets, this state is imported by the run that imports the topic.

// readSharedTopics reads a partition of __share_group_state, and adds to topics the ID of each topic that has share
// group state there.
func readSharedTopics(fsys vfs.FS, dir string, topics map[storage.TopicID]bool) error {
	replay := shareReplay{wanted: func(storage.TopicID) bool { return true },
		live: map[schema.ShareKey][]keyValue{}, keysOnly: true}
	if err := eachBatchIn(fsys, dir, replay.batch); err != nil {
		return err
	}
	for p, records := range replay.live {
		if records[0].value != nil {
			topics[p.TopicID] = true
		}
	}
	return nil
}

// shareReplay finds the current records in a partition of __share_group_state: for each share partition, the last
// snapshot and the updates after it.
type shareReplay struct {
	wanted func(topic storage.TopicID) bool
	live   map[schema.ShareKey][]keyValue
	// keysOnly omits the updates and the contents of the snapshots.
	keysOnly bool
}

func (r *shareReplay) batch(h batch.Header, b []byte) error {
	if h.IsControl() {
		return nil
	}
	return batch.EachRecord(b, maxRecordBytes, func(_ int, record batch.Record) error {
		kind, err := schema.KindOf(record.Key)
		var of schema.ShareKey
		if err != nil || kind > schema.KindShareUpdate || schema.ReadKey(record.Key, &of) != nil || !r.wanted(of.TopicID) {
			return nil
		}
		if kind == schema.KindShareSnapshot {
			r.live[of] = r.live[of][:0]
		}
		kv := keyValue{slices.Clone(record.Key), slices.Clone(record.Value)}
		if r.keysOnly && record.Value != nil {
			kv.value = []byte{}
		}
		if !r.keysOnly || len(r.live[of]) == 0 {
			r.live[of] = append(r.live[of], kv)
		}
		return nil
	})
}

// adoptLaterShareStates copies the share group state of newly imported topics into kbroker's __share_group_state, if an
// earlier run has already imported __share_group_state. This step comes before the new topics are registered, so that
// an interrupted import repeats the step when it is resumed.
func (r *run) adoptLaterShareStates(ctx context.Context, node *cluster.Node) error {
	fresh := r.newTopicIDs()
	if len(fresh) == 0 {
		return nil
	}
	return r.eachAdoptedPartition(metadata.ShareGroupStateTopic, func(p *partition) error {
		replay := shareReplay{wanted: func(id storage.TopicID) bool { return fresh[id] },
			live: map[schema.ShareKey][]keyValue{}}
		if err := r.eachSourceBatch(p, replay.batch); err != nil {
			return err
		}
		all := slices.SortedFunc(maps.Values(replay.live), func(a, b []keyValue) int {
			return bytes.Compare(a[0].key, b[0].key)
		})
		return r.appendRecords(ctx, node, p.tp, slices.Concat(all...))
	})
}

// newTopicIDs returns the IDs of the topics that this run imports.
func (r *run) newTopicIDs() map[storage.TopicID]bool {
	fresh := map[storage.TopicID]bool{}
	for _, t := range r.topics {
		if !t.registered {
			fresh[t.id] = true
		}
	}
	return fresh
}
