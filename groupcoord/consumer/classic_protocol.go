package consumer

import (
	"errors"
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The JoinGroup and SyncGroup requests of classic members contain Kafka's ConsumerProtocolSubscription and
// ConsumerProtocolAssignment. Newer versions of these messages only append fields, so unknown versions can be decoded.

var errMalformed = errors.New("the embedded consumer protocol is malformed")

// protocolReader decodes the embedded consumer protocol. Time and memory are linear in the length of the input.
type protocolReader struct{ kbin.Reader }

// array reads an array, stopping when the input is exhausted.
func (r *protocolReader) array(element func()) {
	n := r.Int32()
	if n < 0 {
		r.Span(-1) // these arrays are not nullable, so make the reader fail
	}
	for ; n > 0 && r.Ok(); n-- {
		element()
	}
}

// topicPartitions is a topic with partitions, as listed in a classic member's subscription or assignment.
type topicPartitions struct {
	topic      string
	partitions []int32
}

func (r *protocolReader) partitions() (all []topicPartitions) {
	r.array(func() {
		t := topicPartitions{topic: r.String()}
		r.array(func() { t.partitions = append(t.partitions, r.Int32()) })
		all = append(all, t)
	})
	return all
}

// classicSubscription is a classic member's subscription.
type classicSubscription struct {
	version int16
	topics  []string
	owned   []topicPartitions
	rack    *string
}

func readSubscription(b []byte) (s classicSubscription, err error) {
	r := &protocolReader{kbin.Reader{Src: b}}
	s.version = r.Int16()
	r.array(func() { s.topics = append(s.topics, r.String()) })
	r.NullableBytes() // skip the assignor's user data
	if s.version >= 1 {
		s.owned = r.partitions()
	}
	if s.version >= 2 {
		r.Int32() // skip the generation of the owned partitions
	}
	if s.version >= 3 {
		s.rack = r.NullableString()
	}
	if !r.Ok() || s.version < 0 {
		return s, errMalformed
	}
	return s, nil
}

// readAssignment reads a classic member's assignment, which may contain an assignor's user data.
func readAssignment(b []byte) (all []topicPartitions, hasUserData bool, err error) {
	if len(b) == 0 {
		return nil, false, nil
	}
	r := &protocolReader{kbin.Reader{Src: b}}
	version := r.Int16()
	all = r.partitions()
	hasUserData = r.Int32() > 0
	if !r.Ok() || version < 0 {
		return nil, false, errMalformed
	}
	return all, hasUserData, nil
}

// AssignedTopics returns the topics of which a classic member has partitions. A malformed assignment has none.
func AssignedTopics(assignment []byte) (topics []string) {
	all, _, _ := readAssignment(assignment)
	for _, t := range all {
		if len(t.partitions) > 0 {
			topics = append(topics, t.topic)
		}
	}
	return topics
}

// classicAssignment encodes partitions for a classic member, in the same version as the member's subscription.
func (g *Group) classicAssignment(c *ClassicMember, p assign.Partitions) []byte {
	var a kmsg.ConsumerMemberAssignment
	s, _ := readSubscription(c.Protocols[0].Metadata)
	a.Version = s.version
	for _, id := range assign.SortedIDs(p) {
		if name, ok := g.Host.Topics.TopicByID(id); ok && len(p[id]) > 0 {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: name, Partitions: p[id]})
		}
	}
	return a.AppendTo(nil)
}

// byID converts partitions that are listed by topic name to a map keyed by topic ID, with sorted partition numbers. It
// omits topics that don't exist.
func (g *Group) byID(all []topicPartitions) assign.Partitions {
	out := assign.Partitions{}
	for _, t := range all {
		if id, _, ok := g.Host.Topics.TopicByName(t.topic); ok {
			out[id] = append(out[id], t.partitions...)
		}
	}
	for id, p := range out {
		slices.Sort(p)
		out[id] = slices.Compact(p)
	}
	return out
}
