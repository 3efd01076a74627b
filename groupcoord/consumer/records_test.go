package consumer

import (
	"testing"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/groupcoord/modern/moderntest"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// TestRecords_match_Kafka_byte_for_byte reads records that Kafka wrote, and writes the same bytes.
func TestRecords_match_Kafka_byte_for_byte(t *testing.T) {
	moderntest.RoundTrip(t, "testdata/kafka-4.4.0.txt", 6, func(kind int16, _ string, b []byte) (schema.Record, error) {
		value := map[int16]schema.Record{
			modern.ConsumerMetadata: &schema.ConsumerMetadata{}, modern.ConsumerMember: &schema.ConsumerMember{},
			modern.ConsumerRegex: &matchesValue{}, modern.ConsumerTarget: &modern.Target{},
			modern.ConsumerMemberTarget: &schema.ConsumerMemberTarget{},
			modern.ConsumerAssignment:   &schema.ConsumerAssignment{},
		}[kind]
		return value, schema.ReadValue(b, value)
	})
}

// There are so many partitions that a quadratic sort would time out.
func TestPartitions_are_sorted(t *testing.T) {
	const n = 1 << 17
	g := New("g", modern.Host{Topics: oneTopic{}})
	var named []topicPartitions
	read := ownedTopic{}
	for p := int32(n - 1); p >= 0; p-- {
		named = append(named, topicPartitions{"t", []int32{p, p / 2}})
		read.add(p, p+1)
	}
	got := sortOwned([]ownedTopic{read}, 0)[0]
	byID := g.byID(named)[[16]byte{}]
	if len(got.partitions) != n || len(byID) != n {
		t.Fatalf("%d and %d partitions, want %d", len(got.partitions), len(byID), n)
	}
	for i := range int32(n) {
		if got.partitions[i] != i || got.epochs[i] != i+1 || byID[i] != i {
			t.Fatalf("at %d: partition %d since %d, and %d", i, got.partitions[i], got.epochs[i], byID[i])
		}
	}
}

// oneTopic resolves every name to the same topic.
type oneTopic struct{ modern.Topics }

func (oneTopic) TopicByName(string) (id [16]byte, partitions int32, ok bool) { return id, 1, true }
