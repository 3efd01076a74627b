package metadata

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// linked is a cluster of two brokers with a link prod.
type linked struct {
	*testing.T
	img *Image
}

func (l *linked) try(op Operation) (any, error) {
	env := adminEnv()
	env.Static = staticOf(l.T)
	d, err := op.Decide(l.img, env)
	if err != nil {
		return nil, err
	}
	if l.img, _, err = l.img.Apply(l.img.Index+1, d.Records); err != nil {
		l.Fatal(err)
	}
	return d.Result, nil
}

func (l *linked) do(op Operation) any {
	l.Helper()
	result, err := l.try(op)
	if err != nil {
		l.Fatalf("%+v: %v", op, err)
	}
	return result
}

var followOrders = FollowTopics{Link: "prod", Topics: []SourceTopic{{Name: "orders", ID: someID(7),
	LeaderEpochs: []int32{5, -1}, Configs: map[string]string{"retention.ms": "1000"}}}}

func withLink(t *testing.T, confirmed ...int32) *linked {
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
	if _, err := l.try(followOrders); !errors.Is(err, kerr.UnsupportedVersion) {
		t.Errorf("a topic while broker 2 hasn't confirmed: %v", err)
	}
	joins := RegisterBroker{Broker: BrokerInfo{ID: 3, Directory: someID(3), Incarnation: someID(4)}}
	if _, err := l.try(joins); !errors.Is(err, kerr.InvalidRegistration) {
		t.Errorf("an older broker registers: %v", err)
	}
	joins.KnowsLinks = true
	l.do(joins)
}

func TestLinks_a_mirror_rejects_changes_until_it_is_promoted(t *testing.T) {
	l := withLink(t, 1, 2)
	l.do(followOrders)
	if got := l.img.Topic("orders"); got.ID != someID(7) || got.Partitions[0].LeaderEpoch != 5 ||
		got.Partitions[1].LeaderEpoch != 0 {
		t.Fatalf("%+v", got)
	}
	changes := func() []*APIError {
		return []*APIError{
			l.do(CreatePartitions{ValidateOnly: true, Topics: []MorePartitions{{Topic: "orders",
				Total: 3}}}).([]GrownTopic)[0].Err,
			l.do(AlterConfigs{Resources: []ConfigAlteration{{Resource: ConfigResource{ResourceTopic,
				"orders"}}}}).([]*APIError)[0],
			l.do(DeleteTopics{Topics: []TopicRef{{Name: new("orders")}}}).([]DeletedTopic)[0].Err,
		}
	}
	for _, r := range changes() {
		wantAPIError(t, r, kerr.PolicyViolation, ReadOnlyMirrorError("orders", "prod").Message)
	}
	// Each step is made once, whoever repeats it, and none is made backwards after the seal.
	move := func(from, to MirrorState, deadline int64) MoveFollowed {
		return MoveFollowed{Link: "prod", Topics: []MovedTopic{{Name: "orders", Ends: []int64{1, 2}}},
			From: []MirrorState{from}, To: to, Promotion: Promotion{DeadlineMillis: deadline}}
	}
	for i, step := range []struct {
		op      Operation
		refused bool
	}{
		{move(Following, Promoting, 1), false}, {move(Promoting, Following, 1), false},
		{move(Following, Promoting, 2), false},
		{move(Promoting, Sealed, 1), true}, {RemoveLink{"prod"}, true}, {move(Promoting, Sealed, 2), false},
		{move(Promoting, Sealed, 2), true}, {move(Promoting, Following, 2), true}, {move(Sealed, Promoted, 0), false},
		{move(Sealed, Promoted, 0), true}, {followOrders, false},
	} {
		if _, err := l.try(step.op); (err != nil) != step.refused {
			t.Fatalf("step %d: %v", i, err)
		}
	}
	if epoch := l.img.Partition("orders", 0).LeaderEpoch; epoch != 6 {
		t.Errorf("the promoted partition has the epoch %d", epoch)
	}
	for _, r := range changes() {
		wantAPIError(t, r, nil, "")
	}
	l.do(RemoveLink{"prod"})
	if state, _ := l.img.MirrorState("orders"); state != "" || l.img.HasLinks() || len(l.img.LinkNotes("prod", "")) > 0 {
		t.Error("something of the link is left")
	}
}

// Clusters that are upgraded read what an earlier version has stored.
func TestLinks_are_stored_in_a_fixed_form(t *testing.T) {
	records := MirrorTopic{Link: "prod", State: Sealed, SourceID: TopicID{1}, Reason: "r", Ends: []int64{7},
		SealedMillis: 9,
		Promotion:    Promotion{DeadlineMillis: 1, QuietMillis: 2, Force: true, Why: "w"}}.records("t")
	const want = `{"sourceId":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"reason":"r",` +
		`"promotion":{"deadlineMillis":1,"quietMillis":2,"force":true,"why":"w"},"ends":[7],"sealedMillis":9}`
	if got := *records[2].(ConfigRecord).Value; got != want {
		t.Error(got)
	}
}
