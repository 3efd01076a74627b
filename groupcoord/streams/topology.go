package streams

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxSubtopologies is the maximum number of subtopologies. Large applications have a few dozen.
const maxSubtopologies = 10_000

type (
	subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartition = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// topology describes the topics that an application reads, writes and requires (StreamsGroupTopologyValue).
type topology struct {
	epoch          int32
	subtopologies  []subtopology
	byID           map[string]*subtopology
	bySource       map[string]string // maps each source topic to the subtopology that reads it
	requiredTopics []string          // sorted; excludes repartition topics that are only written
}

func newTopology(epoch int32, subs []subtopology) *topology {
	t := &topology{
		epoch: epoch, subtopologies: subs, byID: make(map[string]*subtopology, len(subs)), bySource: map[string]string{},
	}
	for i := range subs {
		s := &subs[i]
		t.byID[s.SubtopologyID] = s
		for _, topic := range sourcesOf(s) {
			t.bySource[topic] = s.SubtopologyID
			t.requiredTopics = append(t.requiredTopics, topic)
		}
		for _, c := range s.StateChangelogTopics {
			t.requiredTopics = append(t.requiredTopics, c.Topic)
		}
	}
	slices.Sort(t.requiredTopics)
	t.requiredTopics = slices.Compact(t.requiredTopics)
	return t
}

// sourcesOf returns all topics that a subtopology reads.
func sourcesOf(s *subtopology) []string {
	topics := slices.Clip(s.SourceTopics)
	for _, r := range s.RepartitionSourceTopics {
		topics = append(topics, r.Topic)
	}
	return topics
}

// equal reports whether two topologies are the same. The order of subtopologies is ignored.
func (t *topology) equal(u *topology) bool {
	if t == u {
		return true
	}
	if t.epoch != u.epoch || len(t.subtopologies) != len(u.subtopologies) {
		return false
	}
	sorted := func(t *topology) []byte {
		subs := slices.Clone(t.subtopologies)
		slices.SortFunc(subs, func(a, b subtopology) int { return cmp.Compare(a.SubtopologyID, b.SubtopologyID) })
		return schema.Value(&topologyValue{epoch: t.epoch, subtopologies: subs})
	}
	return bytes.Equal(sorted(t), sorted(u))
}

// checkTopology rejects a topology that is invalid regardless of the existing topics (rule STRM-04 in kafka-rules.md).
func checkTopology(t *kmsg.StreamsGroupHeartbeatRequestTopology) *metadata.APIError {
	invalid := func(format string, args ...any) *metadata.APIError {
		return metadata.NewAPIError(kerr.StreamsInvalidTopology, format, args...)
	}
	if t.Epoch < 0 {
		return invalid("The topology's epoch %d is negative.", t.Epoch)
	}
	if len(t.Subtopologies) > maxSubtopologies {
		return invalid("The topology has %d subtopologies; the limit is %d.", len(t.Subtopologies), maxSubtopologies)
	}
	ids := make(map[string]bool, len(t.Subtopologies))
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if ids[s.SubtopologyID] {
			return invalid("Duplicate subtopology ID %s.", s.SubtopologyID)
		}
		ids[s.SubtopologyID] = true
		if problem := checkSubtopology(s); problem != "" {
			return invalid("Subtopology %s is invalid: %s.", s.SubtopologyID, problem)
		}
	}
	return nil
}

// checkSubtopology returns why a subtopology is invalid regardless of the existing topics, or "" if it is valid.
func checkSubtopology(s *subtopology) string {
	topics := slices.Concat(sourcesOf(s), s.RepartitionSinkTopics)
	for _, c := range s.StateChangelogTopics {
		topics = append(topics, c.Topic)
		if c.NumPartitions != 0 {
			return "changelog topic " + c.Topic + " must not specify a partition count: it gets one partition per task"
		}
	}
	for _, topic := range topics {
		if metadata.IsInternalTopic(topic) {
			return "topic " + topic + " is a Kafka internal topic"
		} else if kafkaErr := metadata.CheckTopicName(topic); kafkaErr != nil {
			return kafkaErr.Message
		}
	}
	for _, r := range s.RepartitionSourceTopics {
		if r.NumPartitions < 0 {
			return "repartition topic " + r.Topic + " has a negative partition count"
		}
	}
	within := func(list []int16, n int) bool {
		return !slices.ContainsFunc(list, func(i int16) bool { return i < 0 || int(i) >= n })
	}
	for _, g := range s.CopartitionGroups {
		if !within(g.SourceTopics, len(s.SourceTopics)) ||
			!within(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
			return "a copartition group refers to an unknown topic (a topic index is out of range)"
		}
	}
	return ""
}
