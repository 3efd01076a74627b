package modern_test

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// racked lists topics with the racks of each partition's replicas.
type racked map[string]struct {
	id    [16]byte
	racks [][]string
}

func (t racked) TopicByName(name string) (id [16]byte, partitions int32, ok bool) {
	topic, ok := t[name]
	return topic.id, int32(len(topic.racks)), ok
}

func (t racked) Racks(id [16]byte, partition int32) []string {
	for _, topic := range t {
		if topic.id == id {
			return topic.racks[partition]
		}
	}
	return nil
}

func (racked) TopicByID([16]byte) (string, bool) { return "", false }
func (racked) TopicNames() []string              { return nil }
func (racked) TopicsVersion() uint64             { return 0 }

// The expected values are what Kafka 4.4 computes for the same topics.
func TestMetadataHash_matches_Kafka(t *testing.T) {
	topics := racked{
		"orders":   {id: [16]byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}, racks: [][]string{nil, nil}},
		"päyments": {id: [16]byte{7: 1, 15: 2}, racks: [][]string{{"bé", "a"}, {"a"}, nil}},
		"wide":     {id: [16]byte{7: 3, 15: 4}, racks: make([][]string, 200)},
	}
	for _, c := range []struct {
		names []string
		want  int64
	}{
		{nil, 0},
		{[]string{"unknown"}, 0},
		{[]string{"orders"}, 2125922885767494009},
		{[]string{"orders", "päyments", "unknown", "wide"}, 359471495414128270},
	} {
		expect.Equal(t, fmt.Sprintf("metadata hash of %q", c.names), modern.MetadataHash(topics, c.names), c.want)
	}
}
