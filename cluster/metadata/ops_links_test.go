package metadata

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// linked is a cluster of two brokers with a link prod.
type linked struct {
	*testing.T
	img *Image
}

func (l *linked) try(op Operation) (any, error) {
	l.Helper()
	env := adminEnv()
	env.Static = staticOf(l.T)
	d, err := op.Decide(l.img, env)
	if err != nil {
		return nil, err
	}
	l.img, _, err = l.img.Apply(l.img.Index+1, d.Records)
	expect.RequireNoError(l, fmt.Sprintf("applying the records of %T%+v", op, op), err)
	return d.Result, nil
}

func (l *linked) do(op Operation) any {
	l.Helper()
	result, err := l.try(op)
	expect.RequireNoError(l, fmt.Sprintf("%T%+v", op, op), err)
	return result
}

var followOrders = FollowTopics{Link: "prod", Topics: []SourceTopic{{Name: "orders", ID: someID(7),
	LeaderEpochs: []int32{5, -1}, Configs: map[string]string{"retention.ms": "1000"}}}}

func withLink(t *testing.T, confirmed ...int32) *linked {
	t.Helper()
	l := &linked{t, adminImage(t, 2)}
	l.do(SetLink{Link: Link{Name: "prod"}, New: true})
	for _, id := range confirmed {
		l.do(SetLinkNotes{Link: "prod", Notes: map[string]string{BrokerNote(id): "confirmed"}})
	}
	return l
}

// An older broker would take writes to a copy.
func TestLinks_copy_nothing_beside_an_older_broker(t *testing.T) {
	l := withLink(t, 1)
	_, err := l.try(followOrders)
	expect.ErrorIs(t, "mirroring a topic before broker 2 has confirmed the link", err, kerr.UnsupportedVersion)

	joins := RegisterBroker{Broker: BrokerInfo{ID: 3, Directory: someID(3), Incarnation: someID(4)}}
	_, err = l.try(joins)
	expect.ErrorIs(t, "registration of an older broker", err, kerr.InvalidRegistration)

	joins.KnowsLinks = true
	l.do(joins)
}

func TestLinks_a_mirror_rejects_changes_until_it_is_promoted(t *testing.T) {
	l := withLink(t, 1, 2)
	l.do(followOrders)
	mirror := l.img.Topic("orders")
	expect.RequireEqual(t, "topic ID of the mirror", mirror.ID, someID(7))
	expect.RequireEqual(t, "leader epoch of partition 0", mirror.Partitions[0].LeaderEpoch, 5)
	expect.RequireEqual(t, "leader epoch of partition 1", mirror.Partitions[1].LeaderEpoch, 0)

	changes := func() map[string]*APIError {
		grow := CreatePartitions{ValidateOnly: true, Topics: []MorePartitions{{Topic: "orders", Total: 3}}}
		alter := AlterConfigs{Resources: []ConfigAlteration{{Resource: ConfigResource{ResourceTopic, "orders"}}}}
		return map[string]*APIError{
			"CreatePartitions": l.do(grow).([]GrownTopic)[0].Err,
			"AlterConfigs":     l.do(alter).([]*APIError)[0],
			"DeleteTopics":     l.do(DeleteTopics{Topics: []TopicRef{{Name: new("orders")}}}).([]DeletedTopic)[0].Err,
		}
	}
	for api, r := range changes() {
		checkAPIError(t, api+" on the mirror", r, kerr.PolicyViolation, ReadOnlyMirrorError("orders", "prod").Message)
	}

	// Each step is made once, whoever repeats it, and none is made backwards after the seal.
	move := func(from, to MirrorState, deadline int64) MoveFollowed {
		return MoveFollowed{Link: "prod", Topics: []MovedTopic{{Name: "orders", Ends: []int64{1, 2}}},
			From: []MirrorState{from}, To: to, Promotion: Promotion{DeadlineMillis: deadline}}
	}
	for i, step := range []struct {
		op       Operation
		rejected bool
	}{
		{move(Following, Promoting, 1), false}, {move(Promoting, Following, 1), false},
		{move(Following, Promoting, 2), false},
		{move(Promoting, Sealed, 1), true}, {RemoveLink{"prod"}, true}, {move(Promoting, Sealed, 2), false},
		{move(Promoting, Sealed, 2), true}, {move(Promoting, Following, 2), true}, {move(Sealed, Promoted, 0), false},
		{move(Sealed, Promoted, 0), true}, {followOrders, false},
	} {
		if _, err := l.try(step.op); (err != nil) != step.rejected {
			t.Fatalf("step %d, %T%+v: got the error %v, want a rejection: %v", i, step.op, step.op, err, step.rejected)
		}
	}
	expect.Equal(t, "leader epoch after the promotion", l.img.Partition("orders", 0).LeaderEpoch, 6)
	for api, r := range changes() {
		checkAPIError(t, api+" on the promoted topic", r, nil, "")
	}

	l.do(RemoveLink{"prod"})
	state, _ := l.img.MirrorState("orders")
	expect.Equal(t, "mirror state after RemoveLink", state, "")
	expect.Equal(t, "HasLinks after RemoveLink", l.img.HasLinks(), false)
	expect.Equal(t, "notes after RemoveLink", l.img.LinkNotes("prod", ""), nil, cmpopts.EquateEmpty())
}

// Clusters that are upgraded read what an earlier version has stored.
func TestLinks_are_stored_in_a_fixed_form(t *testing.T) {
	records := MirrorTopic{Link: "prod", State: Sealed, SourceID: TopicID{1}, Reason: "r", Ends: []int64{7},
		SealedMillis: 9,
		Promotion:    Promotion{DeadlineMillis: 1, QuietMillis: 2, Force: true, Why: "w"}}.records("t")
	const want = `{"sourceId":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"reason":"r",` +
		`"promotion":{"deadlineMillis":1,"quietMillis":2,"force":true,"why":"w"},"ends":[7],"sealedMillis":9}`
	expect.Equal(t, "stored form of a mirror topic", *records[2].(ConfigRecord).Value, want)
}

func TestFollowTopics_takes_a_new_topic_ID_if_the_sources_has_a_tombstone(t *testing.T) {
	l, id := withLink(t, 1, 2), followOrders.Topics[0].ID
	l.do(ChangeTombstones{Add: []string{TopicDir(id)}})
	l.do(followOrders)

	f, _ := l.img.MirrorTopic("orders")
	expect.Equal(t, "the recorded ID of the source's topic", f.SourceID, id)
	expect.Equal(t, "whether the mirror has that ID", l.img.Topic("orders").ID == id, false)
}
