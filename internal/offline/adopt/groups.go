package adopt

import (
	"encoding/binary"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// groupState is what adopt needs to know from __consumer_offsets.
type groupState struct {
	// groups holds the names of the groups that have offsets or members.
	groups map[string]bool
	// topics holds the topics that have committed offsets, with their IDs. An ID is zero if no offset contains it.
	topics map[string]storage.TopicID
}

// read adds the contents of a partition of __consumer_offsets. Every key there starts with the kind of record and the
// name of the group.
func (g *groupState) read(fsys vfs.FS, dir string) error {
	live := map[string]storage.TopicID{} // all keys that have a value, with the topic ID in that value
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
		group, ok := groupOf(key)
		if !ok {
			continue
		}
		g.groups[group] = true
		if k := kmsg.NewOffsetCommitKey(); isOffset([]byte(key)) && k.ReadFrom([]byte(key)) == nil &&
			(id != storage.TopicID{} || g.topics[k.Topic] == storage.TopicID{}) {
			g.topics[k.Topic] = id
		}
	}
	return nil
}

// isOffset reports whether a key of __consumer_offsets belongs to a committed offset: its kind is 0 or 1.
func isOffset(key []byte) bool { return len(key) >= 2 && binary.BigEndian.Uint16(key) <= 1 }

// offsetTopicID returns the topic ID that a committed offset contains.
func offsetTopicID(r batch.Record) (id storage.TopicID) {
	v := kmsg.NewOffsetCommitValue()
	if isOffset(r.Key) && v.ReadFrom(r.Value) == nil {
		id = v.TopicID
	}
	return id
}

// expectedTopics returns the topics that groups have offsets for, or that share groups have read, but that this run
// doesn't adopt. A later run may adopt them; their groups then continue where they were.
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

// groupOf returns the name of the group in a key of __consumer_offsets.
func groupOf(key string) (string, bool) {
	const kind, length = 2, 2
	if len(key) < kind+length {
		return "", false
	}
	n := int(binary.BigEndian.Uint16([]byte(key[kind:])))
	if n > len(key)-kind-length {
		return "", false
	}
	return strings.Clone(key[kind+length : kind+length+n]), true
}
