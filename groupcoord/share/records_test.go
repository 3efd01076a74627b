package share

import (
	"encoding/hex"
	"testing"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// The values are ones that Kafka 4.4 has written.
func TestRecords_match_Kafka_byte_for_byte(t *testing.T) {
	id := [16]byte{0xdb, 0x10, 0xde, 0x66, 0xf1, 0xe2, 0x42, 0xfb, 0x9c, 0xb1, 0x5c, 0xca, 0xfd, 0x88, 0x82, 0xfd}
	both := topics{id: {name: "golden-t", partitions: []int32{0, 1}}}
	for _, c := range []struct {
		name, kafka string
		into, want  schema.Record
	}{
		{"member", "0000057261636b07676f6c64656e0b2f3132372e302e302e310309676f6c64656e2d74086d697373696e6700",
			new(memberValue),
			&memberValue{new("rack"), "golden", "/127.0.0.1", []string{"golden-t", "missing"}}},
		{"group", "00000000000382a67bcbe95e63c100", new(groupValue), &groupValue{3, -0x7d59843416a19c3f}},
		{"empty group", "000000000007000000000000000000", new(groupValue), &groupValue{7, 0}},
		{"target epoch", "000000000002010008000001a293ca0121", new(modern.Target),
			&modern.Target{Epoch: 2, Wall: 0x1a293ca0121}},
		{"target epoch of an empty group", "00000000000700", new(modern.Target), &modern.Target{Epoch: 7}},
		{"empty target", "00000100", new(targetValue), &targetValue{assign.Partitions{}}},
		{"target", "000002db10de66f1e242fb9cb15ccafd8882fd0300000000000000010000", new(targetValue),
			&targetValue{assign.Partitions{id: {0, 1}}}},
		{"assignment", "000000000004000000030002db10de66f1e242fb9cb15ccafd8882fd0300000000000000010000",
			new(assignmentValue), &assignmentValue{epoch: 4, previousEpoch: 3, assigned: assign.Partitions{id: {0, 1}}}},
		{"coming", "000002db10de66f1e242fb9cb15ccafd8882fd09676f6c64656e2d7403000000000000000100010100", new(statesValue),
			&statesValue{states{ready: topics{}, initializing: both, deleting: map[[16]byte]string{}}}},
		{"ready", "00000102db10de66f1e242fb9cb15ccafd8882fd09676f6c64656e2d74030000000000000001000100", new(statesValue),
			&statesValue{states{ready: both, initializing: topics{}, deleting: map[[16]byte]string{}}}},
		{"going", "0000010102db10de66f1e242fb9cb15ccafd8882fd09676f6c64656e2d740000", new(statesValue),
			&statesValue{states{ready: topics{}, initializing: topics{}, deleting: map[[16]byte]string{id: "golden-t"}}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			value, err := hex.DecodeString(c.kafka)
			if err != nil {
				t.Fatal(err)
			}
			expect.ErrorIs(t, "reading the value", schema.ReadValue(value, c.into), nil)
			expect.Equal(t, "value read", c.into, c.want)
			expect.Equal(t, "bytes written", hex.EncodeToString(schema.Value(c.want)), c.kafka)
		})
	}
}

func TestStatesValue_stores_the_original_partition_count_in_a_tagged_field(t *testing.T) {
	const stored = "000002" + "01000000000000000000000000000000" + "0274" + "0200000002" + "01904e0400000003" + "010100"
	want := &statesValue{states{ready: topics{}, deleting: map[[16]byte]string{},
		initializing: topics{{1}: {name: "t", partitions: []int32{2}, originalCount: 3}}}}
	expect.Equal(t, "bytes written", hex.EncodeToString(schema.Value(want)), stored)

	read := new(statesValue)
	expect.ErrorIs(t, "reading the value", schema.ReadValue(schema.Value(want), read), nil)
	expect.Equal(t, "value read", read, want)
}

func TestWasAdded_without_the_original_count_assumes_what_an_older_broker_would(t *testing.T) {
	id := [16]byte{1}
	s := states{ready: topics{}, initializing: topics{id: {partitions: []int32{1}}}}
	expect.Equal(t, "a retry and a new partition", []bool{s.wasAdded(id, 1), s.wasAdded(id, 2)}, []bool{false, true})
	s.ready.add(id, "t", []int32{0})
	expect.Equal(t, "a retry beside a ready partition", s.wasAdded(id, 1), true)
}
