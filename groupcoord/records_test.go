package groupcoord

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/kbroker/kbroker/groupcoord/modern/moderntest"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func FuzzDecodeRecord(f *testing.F) {
	o := Config{}.offsetRecord("g", "t", 1, &offset{offset: 5, leaderEpoch: 2, metadata: "m", commitWall: 1,
		expireWall: -1, topicID: [16]byte{1}})
	f.Add(o.Key, o.Value)
	e := Config{}.offsetRecord("g", "t", 1, &offset{offset: 5, leaderEpoch: -1, commitWall: 1, expireWall: 7})
	f.Add(e.Key, e.Value)
	m := &member{id: "m", clientID: "c", protocols: []protocol{{"range", []byte("x")}}, instanceID: new("i")}
	g := groupRecord("g", groupMetadata{protocolType: "consumer", protocol: new("range"), generation: 3, leader: "m",
		members: []*member{m}, assignment: func(*member) []byte { return []byte("a") }})
	f.Add(g.Key, g.Value)
	f.Add([]byte{0, 3, 0, 1}, []byte{0, 0})
	f.Add([]byte{0, 4, 0, 1, 'g'}, []byte{0, 0, 1, 0}) // the partition metadata of a consumer group
	f.Fuzz(func(t *testing.T, key, value []byte) {
		s := newShard(DefaultConfig(), slog.New(slog.DiscardHandler), func() string { return "" }, anyTopic)
		s.host.Topics, s.host.Settings = &moderntest.Topics{}, func(string) config.Layers { return config.Layers{} }
		expect.RequireNoError(t, "Replay", s.Replay(coord.Position{ProducerID: -1}, key, value))
		s.Loaded(&coord.Output{})
		s.Groups(nil)
	})
}

func TestRecords_OFFS_19_use_the_same_versions_as_Kafka(t *testing.T) {
	for name, c := range map[string]struct {
		r          coord.Record
		key, value int
	}{
		"offset":                {Config{}.offsetRecord("g", "t", 0, &offset{expireWall: -1}), 1, 4},
		"offset with an expiry": {Config{}.offsetRecord("g", "t", 0, &offset{expireWall: 5}), 1, 1},
		"group":                 {groupRecord("g", groupMetadata{}), 2, 3},
	} {
		expect.Equal(t, name+": key version", int(c.r.Key[1]), c.key)
		expect.Equal(t, name+": value version", int(c.r.Value[1]), c.value)
	}

	// Records of older brokers can be read. They lack the leader epoch, the rebalance timeout, or the time of the
	// group's state.
	s := newShard(DefaultConfig(), slog.New(slog.DiscardHandler), func() string { return "" }, anyTopic)
	v := kmsg.NewOffsetCommitValue()
	v.Version, v.Offset, v.CommitTimestamp, v.ExpireTimestamp = 1, 4, 10, 20
	g := kmsg.GroupMetadataValue{Version: 0, ProtocolType: "consumer", Generation: 4, Protocol: new("range"),
		Leader: new("m")}
	g.Members = []kmsg.GroupMetadataValueMember{{MemberID: "m", SessionTimeoutMillis: 9000, Subscription: []byte("s"),
		Assignment: []byte("a")}}
	for _, r := range []coord.Record{{Key: groupKey("g"), Value: g.AppendTo(nil)},
		{Key: offsetKey("g", "t", 0), Value: v.AppendTo(nil)}} {
		expect.RequireNoError(t, fmt.Sprintf("replaying the key %q", r.Key),
			s.Replay(coord.Position{ProducerID: -1}, r.Key, r.Value))
	}

	loaded := s.groups["g"]
	expect.Equal(t, "state of a group of version 0", loaded.state, stable)
	expect.Equal(t, "its state's time", loaded.stateSinceWall, -1)
	expect.Equal(t, "its member's rebalance timeout", loaded.members[0].rebalanceTimeoutMillis, 9000)
	expect.Equal(t, "its leader", loaded.leader, "m")
	o := s.offsets.committed["g"].get("t", 0)
	expect.Equal(t, "leader epoch of an offset of version 1", o.leaderEpoch, -1)
	expect.Equal(t, "its expiry time", o.expireWall, 20)
}

// anyTopic reports that every topic exists. All have the same ID.
func anyTopic(string) (id [16]byte, ok bool) { return [16]byte{1}, true }
