package groupcoord

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// fetchTopic is one topic of an OffsetFetch. id is set only if the request names the topic by ID. Otherwise the request
// refers to the topic that currently has the name.
type fetchTopic struct {
	name       string
	id         [16]byte
	partitions []int32
}

// partitionOffset is the result for one partition.
type partitionOffset struct {
	partition   int32
	offset      int64
	leaderEpoch int32
	metadata    string
	code        int16
}

// topicOffsets is the result for one topic. The ID is zero if the topic is deleted.
type topicOffsets struct {
	name       string
	id         [16]byte
	partitions []partitionOffset
}

// fetchingMember identifies the sender of an OffsetFetch request. Only members of modern groups set these fields.
type fetchingMember struct {
	memberID *string
	epoch    int32 // negative if unknown
}

func noOffset(partition int32, code int16) partitionOffset {
	return partitionOffset{partition: partition, offset: -1, leaderEpoch: -1, code: code}
}

// fetchOffsets handles one group of an OffsetFetch request. If topics is nil, it returns the offsets of all topics
// (rules OFFS-07 to OFFS-09 in kafka-rules.md). It responds only once the records of all offsets in the result are
// committed in the log, so that no client sees an offset that could still be lost.
func (s *Shard) fetchOffsets(out *coord.Output, group string, topics []fetchTopic, requireStable bool,
	by fetchingMember, done func([]topicOffsets, int16)) {
	if m := s.modernGroup(group); m != nil && (by.memberID != nil || by.epoch >= 0) {
		if kafkaErr := m.CheckFetch(orEmpty(by.memberID), by.epoch); kafkaErr != nil {
			out.Reply(func() { done(nil, kafkaErr.Code) })
			return
		}
	}
	var results []topicOffsets
	if topics == nil {
		results = s.allOffsets(group, requireStable)
	} else {
		results = make([]topicOffsets, 0, len(topics))
		offsets := s.offsets.committed[group]
		for _, t := range topics {
			if t.id == ([16]byte{}) {
				t.id, _ = s.topic(t.name)
			}
			a := topicOffsets{name: t.name, id: t.id, partitions: make([]partitionOffset, 0, len(t.partitions))}
			for _, p := range t.partitions {
				o := offsets.get(t.name, p)
				if o != nil && isRecreatedTopic(s.committedTopicID(t.name, o), t.id) {
					o = nil
				}
				a.partitions = append(a.partitions, s.fetchPartitionOffset(group, t.name, p, o, requireStable))
			}
			results = append(results, a)
		}
	}
	out.Write(coord.Write{Done: func(out *coord.Output, err error) {
		out.Reply(func() {
			if err != nil {
				done(nil, offsetFetchErrorCode(err))
				return
			}
			done(results, 0)
		})
	}})
}

// committedTopicID returns the ID of the topic that an offset was committed for. Older Kafka versions don't store this
// ID. In that case the result is zero, unless the offset was imported for a topic that has yet to be imported
// (metadata.ExpectedTopic).
func (s *Shard) committedTopicID(topic string, o *offset) (id [16]byte) {
	if o.topicID != id {
		return o.topicID
	}
	if e, ok := s.expected(topic); ok && o.commitWall <= e.TakenMillis {
		return e.ID
	}
	return id
}

// isRecreatedTopic reports whether an offset was committed for a deleted topic that had the same name as the requested
// one.
func isRecreatedTopic(committed, requested [16]byte) bool {
	var none [16]byte
	return committed != none && requested != none && committed != requested
}

func (s *Shard) fetchPartitionOffset(group, topic string, partition int32, o *offset,
	requireStable bool) partitionOffset {
	switch {
	case requireStable && s.offsets.isPending(group, topic, partition): // see rule OFFS-11 in kafka-rules.md
		return noOffset(partition, kerr.UnstableOffsetCommit.Code)
	case o == nil:
		return noOffset(partition, 0)
	default:
		return partitionOffset{partition: partition, offset: o.offset, leaderEpoch: o.leaderEpoch, metadata: o.metadata}
	}
}

func (s *Shard) allOffsets(group string, requireStable bool) []topicOffsets {
	offsets := s.offsets.committed[group]
	results := make([]topicOffsets, 0, len(offsets))
	for _, topic := range offsets.topics() {
		id, _ := s.topic(topic)
		a := topicOffsets{name: topic, id: id, partitions: make([]partitionOffset, 0, len(offsets[topic]))}
		for _, p := range offsets.partitions(topic) {
			if o := offsets.get(topic, p); !isRecreatedTopic(s.committedTopicID(topic, o), id) {
				a.partitions = append(a.partitions, s.fetchPartitionOffset(group, topic, p, o, requireStable))
			}
		}
		if len(a.partitions) > 0 {
			results = append(results, a)
		}
	}
	return results
}
