package metadata

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func applyDecision(t *testing.T, img *Image, op Operation) *Image {
	t.Helper()
	d, err := op.Decide(img, Env{})
	expect.RequireNoError(t, fmt.Sprintf("%T%+v", op, op), err)
	img, _ = mustApply(t, img, d.Records...)
	return img
}

func TestPinVoter_pins_the_other_voters_until_they_are_unregistered(t *testing.T) {
	img := adminImage(t, 4)
	checkPins := func(after string, want ...VoterPin) {
		t.Helper()
		got := []VoterPin{img.VoterPin(1), img.VoterPin(2), img.VoterPin(3), img.VoterPin(4)}
		expect.Equal(t, "pins of nodes 1 to 4 after "+after, got, want)
	}

	img = applyDecision(t, img, PinVoter{NodeID: 3, Pin: VoterRemoved, Voters: []int32{1, 2, 3}})
	checkPins("removing node 3", VoterAdded, VoterAdded, VoterRemoved, VoterAutomatic)

	// Node 3 has not been demoted yet.
	img = applyDecision(t, img, PinVoter{NodeID: 4, Pin: VoterAdded, Voters: []int32{1, 2, 3}})
	checkPins("adding node 4", VoterAdded, VoterAdded, VoterRemoved, VoterAdded)

	img = applyDecision(t, img, MarkRebalanced{Brokers: []int32{3, 4, 9}})
	img = applyDecision(t, img, UnregisterBroker{BrokerID: 3})
	checkPins("unregistering node 3", VoterAdded, VoterAdded, VoterAutomatic, VoterAdded)
	expect.Equal(t, "Rebalanced of the unregistered broker", img.Rebalanced(3), false)
	expect.Equal(t, "Rebalanced of the registered broker", img.Rebalanced(4), true)
	expect.Equal(t, "Rebalanced of an unknown broker", img.Rebalanced(9), false)
}

func TestPinVoter_rejects_an_unknown_node_or_pin_and_removing_the_last_voter(t *testing.T) {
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
		checkRejection(t, "PinVoter with "+name, err, c.want, "")
	}
}

func TestUnregisterBroker_that_is_cordoned_keeps_its_data_out_of_the_cluster(t *testing.T) {
	register := func(img *Image, directory byte) (Decision, error) {
		return RegisterBroker{Broker: BrokerInfo{ID: 9, Directory: DirectoryID{directory}}}.Decide(img, adminEnv())
	}
	own := ConfigResource{Type: ResourceBroker, Name: "9"}
	img, _ := mustApply(t, adminImage(t, 3), BrokerRecord{BrokerInfo{ID: 9, Directory: DirectoryID{91}}})
	_, err := register(applyDecision(t, img, UnregisterBroker{BrokerID: 9}), 91)
	expect.ErrorIs(t, "return of a broker that was not cordoned", err, nil)

	img, _ = mustApply(t, img, ConfigRecord{own, cordonedLogDirs, new("*")})
	img = applyDecision(t, img, UnregisterBroker{BrokerID: 9})
	if _, err := register(img, 91); err == nil {
		t.Error("return of the decommissioned broker: got no error, want one")
	}
	expect.Equal(t, "voter pin of the decommissioned broker", img.VoterPin(9), VoterRemoved)

	d, err := register(img, 92)
	expect.RequireNoError(t, "registration of a new broker 9", err)
	img, _ = mustApply(t, img, d.Records...)
	expect.Equal(t, "voter pin of the new broker 9", img.VoterPin(9), VoterAutomatic)
	expect.Equal(t, "configs of the new broker 9", img.Configs(own), nil, cmpopts.EquateEmpty())
}
