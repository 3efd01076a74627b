package groupcoord

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/groupcoord/consumer"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// During a rolling upgrade, a broker that does not support consumer groups may coordinate one temporarily. It treats
// the group as new, and the records that it writes take effect.
func TestClassicGroupOfOlderBrokerReplacesConsumerGroup(t *testing.T) {
	d := newDriver(t)
	old := consumer.ClassicGroupMember{ID: "old"}
	old.Protocols = []consumer.ClassicProtocol{{Name: "range", Metadata: []byte(subscription([]string{"t"}, nil))}}
	records, err := consumer.Upgrade("g", d.Machine.host,
		consumer.ClassicGroup{Generation: 3, Members: []consumer.ClassicGroupMember{old}})
	if err != nil {
		t.Fatal(err)
	}
	m := &member{id: "new", protocols: []protocol{{"range", []byte(subscription([]string{"t"}, nil))}}}
	records = append(records, groupRecord("g", groupMetadata{protocolType: protocolTypeConsumer, protocol: new("range"),
		generation: 1, leader: "new", members: []*member{m}, assignment: func(*member) []byte { return nil }}))

	for i, r := range records {
		err := d.Machine.Replay(coord.Position{Offset: int64(i), ProducerID: -1}, r.Key, r.Value)
		expect.RequireNoError(t, fmt.Sprint("replaying record ", i), err)
	}

	all := d.Machine.List(nil, nil)
	expect.RequireEqual(t, "groups", len(all), 1)
	expect.RequireEqual(t, "group type", all[0].GroupType, "classic")
	expect.Equal(t, "the group has the older broker's member", d.Machine.groups["g"].byID["new"] != nil, true)
}
