package groupcoord

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// offset is a committed offset with its metadata.
type offset struct {
	offset      int64
	leaderEpoch int32 // -1 if unknown
	metadata    string
	commitWall  int64 // Unix milliseconds
	expireWall  int64 // Unix milliseconds, or groupRetention
	topicID     [16]byte
	logOffset   int64 // offset of this record in __consumer_offsets
}

// groupRetention is the expireWall of an offset to which the group's retention time applies.
const groupRetention = -1

// groupOffsets are offsets by topic and partition.
type groupOffsets map[string]map[int32]*offset

func (o groupOffsets) get(topic string, partition int32) *offset { return o[topic][partition] }

func (o groupOffsets) topics() []string { return mapkeys.Sorted(o) }

func (o groupOffsets) partitions(topic string) []int32 { return mapkeys.Sorted(o[topic]) }

// offsetsByGroup is keyed by group ID. It contains no empty maps.
type offsetsByGroup map[string]groupOffsets

func (o offsetsByGroup) put(group, topic string, partition int32, x *offset) (newTopic bool) {
	g := o[group]
	if g == nil {
		g = groupOffsets{}
		o[group] = g
	}
	t := g[topic]
	newTopic = t == nil
	if newTopic {
		t = map[int32]*offset{}
		g[topic] = t
	}
	t[partition] = x
	return newTopic
}

func (o offsetsByGroup) remove(group, topic string, partition int32) {
	g := o[group]
	t := g[topic]
	delete(t, partition)
	if len(t) == 0 {
		delete(g, topic)
	}
	if len(g) == 0 {
		delete(o, group)
	}
}

// setsByKey maps keys to sets. It contains no empty sets.
type setsByKey[K, V comparable] map[K]map[V]struct{}

func (s *setsByKey[K, V]) add(key K, value V) {
	if *s == nil {
		*s = setsByKey[K, V]{}
	}
	if (*s)[key] == nil {
		(*s)[key] = map[V]struct{}{}
	}
	(*s)[key][value] = struct{}{}
}

func (s *setsByKey[K, V]) remove(key K, value V) {
	delete((*s)[key], value)
	if len((*s)[key]) == 0 {
		delete(*s, key)
	}
}

// offsetStore holds a shard's committed offsets, and the pending offsets of open transactions, which take effect when
// their transaction commits (rule OFFS-12 in kafka-rules.md).
type offsetStore struct {
	committed offsetsByGroup
	// readers holds, for each topic, the groups that have committed offsets in it.
	readers setsByKey[string, string]
	// pending is keyed by producer ID.
	pending map[int64]offsetsByGroup
	// open holds, for each group, the IDs of the producers that have pending offsets. openGroups is its inverse.
	open       setsByKey[string, int64]
	openGroups setsByKey[int64, string]
}

func (s *offsetStore) put(producerID int64, group, topic string, partition int32, x *offset) {
	if producerID < 0 {
		if s.committed == nil {
			s.committed = offsetsByGroup{}
		}
		if s.committed.put(group, topic, partition, x) {
			s.readers.add(topic, group)
		}
		return
	}
	if s.pending == nil {
		s.pending = map[int64]offsetsByGroup{}
	}
	p := s.pending[producerID]
	if p == nil {
		p = offsetsByGroup{}
		s.pending[producerID] = p
	}
	p.put(group, topic, partition, x)
	s.open.add(group, producerID)
	s.openGroups.add(producerID, group)
}

// possibleReaders lists the groups that may have offsets in one of the topics, sorted by ID.
func (s *offsetStore) possibleReaders(topics map[string]bool) []string {
	return sortedGroups(s.readers, topics, slices.Collect(maps.Keys(s.open))...)
}

// sortedGroups returns the readers of the topics and the given groups, sorted by ID and without duplicates.
func sortedGroups(readers setsByKey[string, string], topics map[string]bool, groups ...string) []string {
	for topic := range topics {
		groups = slices.AppendSeq(groups, maps.Keys(readers[topic]))
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// has reports whether the group has offsets, committed or pending.
func (s *offsetStore) has(group string) bool {
	return s.committed[group] != nil || s.open[group] != nil
}

// remove removes a partition's committed offset, and its pending offsets in open transactions.
func (s *offsetStore) remove(group, topic string, partition int32) {
	s.committed.remove(group, topic, partition)
	if s.committed[group][topic] == nil {
		s.readers.remove(topic, group)
	}
	for producerID := range s.open[group] {
		s.pending[producerID].remove(group, topic, partition)
	}
}

// isPending reports whether an open transaction has an offset for the partition.
func (s *offsetStore) isPending(group, topic string, partition int32) bool {
	for producerID := range s.open[group] {
		if s.pending[producerID][group].get(topic, partition) != nil {
			return true
		}
	}
	return false
}

// eachPending calls fn for the offsets of a group in open transactions, in a deterministic order.
func (s *offsetStore) eachPending(group string, fn func(topic string, partition int32, x *offset)) {
	for _, producerID := range slices.Sorted(maps.Keys(s.open[group])) {
		offsets := s.pending[producerID][group]
		for _, topic := range offsets.topics() {
			for _, partition := range offsets.partitions(topic) {
				fn(topic, partition, offsets.get(topic, partition))
			}
		}
	}
}

func (s *offsetStore) endTransaction(producerID int64, committed bool) {
	ended := s.pending[producerID]
	delete(s.pending, producerID)
	for group := range s.openGroups[producerID] {
		s.open.remove(group, producerID)
	}
	delete(s.openGroups, producerID)
	if !committed {
		return
	}
	for group, topics := range ended {
		for topic, partitions := range topics {
			for partition, x := range partitions {
				// If the partition also has a committed offset, keep the one whose record is later in the log. This gives the same
				// result before and after compaction.
				if is := s.committed[group].get(topic, partition); is == nil || is.logOffset < x.logOffset {
					s.put(-1, group, topic, partition, x)
				}
			}
		}
	}
}
