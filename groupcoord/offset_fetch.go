package groupcoord

import (
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// fetchTopic is one topic of an OffsetFetch. id is set only if the request names the topic by ID. Otherwise it refers
// to the topic that currently has the name.
type fetchTopic struct {
	name       string
	id         [16]byte
	partitions []int32
}

// offsetRow is the result for one partition.
type offsetRow struct {
	partition   int32
	offset      int64
	leaderEpoch int32
	metadata    string
	code        int16
}

// offsetTopic is the result for one topic. The ID is zero if the topic is deleted.
type offsetTopic struct {
	name string
	id   [16]byte
	rows []offsetRow
}

// reader is the member that fetches offsets. Only modern members identify themselves.
type reader struct {
	memberID *string
	epoch    int32 // negative if unknown
}

func noOffset(partition int32, code int16) offsetRow {
	return offsetRow{partition: partition, offset: -1, leaderEpoch: -1, code: code}
}

// fetchOffsets handles an OffsetFetch for one group, for some topics or, if topics is nil, for all (OFFS-07 to
// OFFS-09). It responds once all offsets in the result are committed, so that no client sees an offset that could still
// be lost.
func (s *Shard) fetchOffsets(out *coord.Output, group string, topics []fetchTopic, requireStable bool, by reader,
	done func([]offsetTopic, int16)) {
	if m := s.modernGroup(group); m != nil && (by.memberID != nil || by.epoch >= 0) {
		if refused := m.CheckFetch(emptyString(by.memberID), by.epoch); refused != nil {
			out.Reply(func() { done(nil, refused.Code) })
			return
		}
	}
	var answers []offsetTopic
	if topics == nil {
		answers = s.allOffsets(group, requireStable)
	} else {
		answers = make([]offsetTopic, 0, len(topics))
		offsets := s.offsets.committed[group]
		for _, t := range topics {
			if t.id == ([16]byte{}) {
				t.id, _ = s.topic(t.name)
			}
			a := offsetTopic{name: t.name, id: t.id, rows: make([]offsetRow, 0, len(t.partitions))}
			for _, p := range t.partitions {
				o := offsets.get(t.name, p)
				if o != nil && otherTopic(s.committedFor(t.name, o), t.id) {
					o = nil
				}
				a.rows = append(a.rows, s.offsetRow(group, t.name, p, o, requireStable))
			}
			answers = append(answers, a)
		}
	}
	out.Write(coord.Write{Done: func(out *coord.Output, err error) {
		out.Reply(func() {
			if err != nil {
				done(nil, fetchCode(err))
				return
			}
			done(answers, 0)
		})
	}})
}

// committedFor returns the ID of the topic that an offset was committed for. It is zero if unknown: older versions of
// Kafka don't write it.
func (s *Shard) committedFor(topic string, o *offset) (id [16]byte) {
	if o.topicID != id {
		return o.topicID
	}
	if e, ok := s.expected(topic); ok && o.commitWall <= e.TakenMillis {
		return e.ID
	}
	return id
}

// otherTopic reports whether an offset was committed for a deleted topic that had the same name as the requested one.
func otherTopic(committed, asked [16]byte) bool {
	var none [16]byte
	return committed != none && asked != none && committed != asked
}

func (s *Shard) offsetRow(group, topic string, partition int32, o *offset, requireStable bool) offsetRow {
	switch {
	case requireStable && s.offsets.isPending(group, topic, partition): // OFFS-11
		return noOffset(partition, kerr.UnstableOffsetCommit.Code)
	case o == nil:
		return noOffset(partition, 0)
	default:
		return offsetRow{partition: partition, offset: o.offset, leaderEpoch: o.leaderEpoch, metadata: o.metadata}
	}
}

func (s *Shard) allOffsets(group string, requireStable bool) []offsetTopic {
	offsets := s.offsets.committed[group]
	answers := make([]offsetTopic, 0, len(offsets))
	for _, topic := range offsets.topics() {
		id, _ := s.topic(topic)
		a := offsetTopic{name: topic, id: id, rows: make([]offsetRow, 0, len(offsets[topic]))}
		for _, p := range offsets.partitions(topic) {
			if o := offsets.get(topic, p); !otherTopic(s.committedFor(topic, o), id) {
				a.rows = append(a.rows, s.offsetRow(group, topic, p, o, requireStable))
			}
		}
		if len(a.rows) > 0 {
			answers = append(answers, a)
		}
	}
	return answers
}
