package groupcoord

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// subscription returns the metadata of a classic consumer. The elements of has are its owned partitions, as
// TOPIC:PARTITION.
func subscription(topics, has []string) string {
	m := kmsg.NewConsumerMemberMetadata()
	m.Topics = topics
	for _, w := range has {
		m.Version = 1
		topic, p, _ := topicPartition(w)
		m.OwnedPartitions = append(m.OwnedPartitions,
			kmsg.ConsumerMemberMetadataOwnedPartition{Topic: topic, Partitions: []int32{p}})
	}
	return string(m.AppendTo(nil))
}

// assignmentOf returns a classic consumer's assignment for "has+TOPIC+0+1", and other words as they are.
func assignmentOf(words string) string {
	partitions, ok := strings.CutPrefix(words, "has+")
	if !ok {
		return words
	}
	var a kmsg.ConsumerMemberAssignment
	var t kmsg.ConsumerMemberAssignmentTopic
	for i, w := range strings.Split(partitions, "+") {
		if i == 0 {
			t.Topic = w
			continue
		}
		p, _ := strconv.Atoi(w)
		t.Partitions = append(t.Partitions, int32(p))
	}
	a.Topics = append(a.Topics, t)
	return string(a.AppendTo(nil))
}

// showAssignment shows what a classic consumer is assigned, or the bytes if they mean something else.
func showAssignment(b []byte) string {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(b) != nil || !slices.Equal(a.AppendTo(nil), b) {
		return strconv.Quote(string(b))
	}
	s := "{"
	for _, t := range a.Topics {
		s += fmt.Sprintf("%s:%v", t.Topic, t.Partitions)
	}
	return s + "}"
}
