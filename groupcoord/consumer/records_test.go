package consumer

import (
	"testing"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/groupcoord/modern/moderntest"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
	expect.RequireEqual(t, "partitions after sortOwned", len(got.partitions), n)
	expect.RequireEqual(t, "partitions after byID", len(byID), n)
	for i := range int32(n) {
		if got.partitions[i] != i || got.epochs[i] != i+1 {
			t.Fatalf("sortOwned at index %d: got partition %d with epoch %d, want %d with %d", i, got.partitions[i],
				got.epochs[i], i, i+1)
		}
		if byID[i] != i {
			t.Fatalf("byID at index %d: got partition %d, want %d", i, byID[i], i)
		}
	}
}

// oneTopic resolves every name to the same topic.
type oneTopic struct{ modern.Topics }

func (oneTopic) TopicByName(string) (id [16]byte, partitions int32, ok bool) { return id, 1, true }
