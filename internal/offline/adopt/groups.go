package adopt

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// groupState summarizes the groups and committed offsets in __consumer_offsets.
type groupState struct {
	// groups holds the names of the groups that have offsets or members.
	groups map[string]bool
	// topics holds the topics that have committed offsets, with their IDs. An ID is zero if no offset commit record
	// contains it.
	topics map[string]storage.TopicID
}

// read adds the groups and topics that it finds in one partition of __consumer_offsets to g.
func (g *groupState) read(fsys vfs.FS, dir string) error {
	// live maps each record key that hasn't been deleted by a tombstone to the topic ID in the key's latest record.
	live := map[string]storage.TopicID{}
	err := eachBatchIn(fsys, dir, func(h batch.Header, b []byte) error {
		if h.IsControl() {
			return nil
		}
		return batch.EachRecord(b, maxRecordBytes, func(_ int, r batch.Record) error {
			if r.Value == nil {
				delete(live, string(r.Key))
			} else {
				live[string(r.Key)] = offsetTopicID(r)
			}
			return nil
		})
	})
	if err != nil {
		return err
	}
	for key, id := range live {
		group, err := schema.GroupOf([]byte(key))
		if err != nil {
			continue
		}
		g.groups[group] = true
		k, isOffset, _ := schema.ReadOffsetCommitKey([]byte(key))
		if isOffset && (id != storage.TopicID{} || g.topics[k.Topic] == storage.TopicID{}) {
			g.topics[k.Topic] = id
		}
	}
	return nil
}

// offsetTopicID returns the topic ID in a committed offset, or zero for any other record.
func offsetTopicID(r batch.Record) storage.TopicID {
	if _, isOffset, _ := schema.ReadOffsetCommitKey(r.Key); isOffset {
		if v, err := schema.ReadOffsetCommit(r.Value); err == nil {
			return v.TopicID
		}
	}
	return storage.TopicID{}
}

// expectedTopics returns the topics that have committed offsets or share group state, but that this run doesn't import.
// If a later run imports such a topic, its groups resume from the imported offsets or share group state.
func (r *run) expectedTopics(offsets map[string]storage.TopicID,
	shared map[storage.TopicID]bool) map[string]metadata.ExpectedTopic {
	ids := map[string]storage.TopicID{}
	for _, s := range r.sources {
		for _, p := range s.Partitions {
			if p.TopicID != (storage.TopicID{}) {
				ids[p.TP.Topic] = p.TopicID
			}
		}
	}
	if r.metadata != nil {
		clear(ids)
		for _, t := range r.metadata.topics {
			ids[t.name] = t.id
		}
	}
	expected := map[string]metadata.ExpectedTopic{}
	for name, id := range offsets {
		known, ok := ids[name]
		switch {
		case r.image.Topic(name) != nil, r.metadata != nil && !ok: // the topic is registered already, or was deleted
			continue
		case ok:
			id = known
		case id == storage.TopicID{}:
			id = derivedTopicID(r.clusterID, name)
		}
		expected[name] = metadata.ExpectedTopic{ID: metadata.TopicID(id), TakenMillis: r.o.Now().UnixMilli()}
	}
	for name, id := range ids {
		_, already := r.image.ExpectedTopic(name)
		if shared[id] && !already && r.image.Topic(name) == nil {
			expected[name] = metadata.ExpectedTopic{ID: metadata.TopicID(id), TakenMillis: r.o.Now().UnixMilli()}
		}
	}
	for _, t := range r.topics {
		delete(expected, t.name)
	}
	return expected
}
