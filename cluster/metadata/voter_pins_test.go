package metadata

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func applyDecision(t *testing.T, img *Image, op Operation) *Image {
	t.Helper()
	d, err := op.Decide(img, Env{})
	if err != nil {
		t.Fatal(err)
	}
	img, _ = mustApply(t, img, d.Records...)
	return img
}

func TestPinVoter_pins_the_other_voters_until_they_are_unregistered(t *testing.T) {
	img := adminImage(t, 4)
	want := func(pins ...VoterPin) {
		t.Helper()
		got := []VoterPin{img.VoterPin(1), img.VoterPin(2), img.VoterPin(3), img.VoterPin(4)}
		if !slices.Equal(got, pins) {
			t.Errorf("got %q, want %q", got, pins)
		}
	}
	img = applyDecision(t, img, PinVoter{NodeID: 3, Pin: VoterRemoved, Voters: []int32{1, 2, 3}})
	want(VoterAdded, VoterAdded, VoterRemoved, VoterAutomatic)
	// Node 3 has not been demoted yet.
	img = applyDecision(t, img, PinVoter{NodeID: 4, Pin: VoterAdded, Voters: []int32{1, 2, 3}})
	want(VoterAdded, VoterAdded, VoterRemoved, VoterAdded)
	img = applyDecision(t, img, MarkRebalanced{Brokers: []int32{3, 4, 9}})
	img = applyDecision(t, img, UnregisterBroker{BrokerID: 3})
	want(VoterAdded, VoterAdded, VoterAutomatic, VoterAdded)
	if img.Rebalanced(3) || !img.Rebalanced(4) || img.Rebalanced(9) {
		t.Errorf("rebalance marks: %v", img.Configs(rebalancedBrokers))
	}
}

func TestPinVoter_rejects(t *testing.T) {
	img := applyDecision(t, adminImage(t, 2), PinVoter{NodeID: 2, Pin: VoterRemoved, Voters: []int32{1, 2}})
	for name, c := range map[string]struct {
		op   PinVoter
		want *kerr.Error
	}{
		"an unknown node": {PinVoter{NodeID: 7, Pin: VoterAdded, Voters: []int32{1}}, kerr.VoterNotFound},
		"the last voter":  {PinVoter{NodeID: 1, Pin: VoterRemoved, Voters: []int32{1, 2}}, kerr.InvalidRequest},
		"an unknown pin":  {PinVoter{NodeID: 1, Pin: "x", Voters: []int32{1}}, kerr.InvalidRequest},
	} {
		_, err := c.op.Decide(img, Env{})
		if r, ok := errors.AsType[*APIError](err); !ok || !errors.Is(r.Kafka, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestUnregisterBroker_that_is_cordoned_keeps_its_data_out_of_the_cluster(t *testing.T) {
	register := func(img *Image, directory byte) (Decision, error) {
		return RegisterBroker{Broker: BrokerInfo{ID: 9, Directory: TopicID{directory}}}.Decide(img, adminEnv())
	}
	own := ConfigResource{Type: ResourceBroker, Name: "9"}
	img, _ := mustApply(t, adminImage(t, 3), BrokerRecord{BrokerInfo{ID: 9, Directory: TopicID{91}}})
	if _, err := register(applyDecision(t, img, UnregisterBroker{BrokerID: 9}), 91); err != nil {
		t.Errorf("a broker that was not cordoned cannot return: %v", err)
	}
	img, _ = mustApply(t, img, ConfigRecord{own, cordonedLogDirs, new("*")})
	img = applyDecision(t, img, UnregisterBroker{BrokerID: 9})
	if _, err := register(img, 91); err == nil || img.VoterPin(9) != VoterRemoved {
		t.Errorf("the decommissioned broker registers (%v), or may vote", err)
	}
	d, err := register(img, 92)
	if err != nil {
		t.Fatal(err)
	}
	if img, _ = mustApply(t, img, d.Records...); img.VoterPin(9) != VoterAutomatic || len(img.Configs(own)) > 0 {
		t.Errorf("the next broker 9 has the pin %q and the settings %v", img.VoterPin(9), img.Configs(own))
	}
}
