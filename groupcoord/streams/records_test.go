package streams

import (
	"testing"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/groupcoord/modern/moderntest"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// TestRecords_match_Kafka_byte_for_byte has a group replay records that Kafka wrote, and writes the same bytes.
func TestRecords_match_Kafka_byte_for_byte(t *testing.T) {
	moderntest.RoundTrip(t, "testdata/kafka-4.4.0.hex", 6, func(kind int16, key string, b []byte) (schema.Record, error) {
		g := New("g", modern.Host{})
		if err := g.Replay(kind, key, b); err != nil {
			return nil, err
		}
		return map[int16]func() schema.Record{
			modern.StreamsMetadata: func() schema.Record { return &g.groupValue },
			modern.StreamsTopology: func() schema.Record {
				return &topologyValue{g.topology.epoch, g.topology.subtopologies}
			},
			modern.StreamsMember:       func() schema.Record { return &g.Members[key].memberValue },
			modern.StreamsTarget:       func() schema.Record { return &g.Target },
			modern.StreamsMemberTarget: func() schema.Record { return &targetValue{g.targets[key].lists()} },
			modern.StreamsAssignment: func() schema.Record {
				m := g.Members[key]
				return &assignmentValue{m.Epoch, m.PreviousEpoch, m.state, m.assigned.lists(), m.revoking.lists()}
			},
		}[kind](), nil
	})
}
