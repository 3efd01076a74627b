package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// VoterPin is an operator's explicit choice of whether a node is a voter in the metadata quorum (KIP-853).
type VoterPin string

const (
	// VoterAutomatic leaves the decision to the controller.
	VoterAutomatic VoterPin = ""
	// VoterAdded makes the node a voter whenever it is running and has caught up.
	VoterAdded VoterPin = "added"
	// VoterRemoved prevents the node from being a voter.
	VoterRemoved VoterPin = "removed"
)

// Pins are stored as configs of a private resource type, which older brokers keep and ignore. The key is the node ID.

var voterPinTable = &table[VoterPin]{kind: resourceVoterPins,
	encode: func(pin VoterPin) string { return string(pin) },
	decode: func(c storedConfig) (VoterPin, bool) {
		pin := VoterPin(c.text)
		return pin, pin == VoterAdded || pin == VoterRemoved
	}}

// maxPinnedVoters is the maximum number of voters that an operator can configure.
const maxPinnedVoters = 9

// VoterPin returns the pin of a node. A decommissioned broker counts as removed.
func (i *Image) VoterPin(id int32) VoterPin {
	if i.Broker(id) == nil && i.Controller(id) == nil && i.hasDecommissioned(id) {
		return VoterRemoved
	}
	pin, _ := voterPinTable.get(i, "", numberKey(id))
	return pin
}

// PinVoter adds a node to the voters of the metadata quorum, or removes it from them. It also pins the other voters, so
// that the controller does not demote one of them to keep the number of voters odd. If the cluster has dedicated
// controllers, the brokers among those other voters stay unpinned. A pin lasts until its node is unregistered. The
// operation has no result.
type PinVoter struct {
	NodeID int32    `json:"NodeID"`
	Pin    VoterPin `json:"Pin"`
	// Voters are the current voters.
	Voters []int32 `json:"Voters"`
}

// Decide returns the records of the pins that change.
func (op PinVoter) Decide(img *Image, _ Env) (Decision, error) {
	registered := func(id int32) bool { return img.Broker(id) != nil || img.Controller(id) != nil }
	others := keepIDs(op.Voters, func(id int32) bool {
		return id != op.NodeID && registered(id) && img.VoterPin(id) != VoterRemoved
	})
	switch {
	case op.Pin != VoterAdded && op.Pin != VoterRemoved:
		return Decision{}, NewAPIError(kerr.InvalidRequest, "Unknown voter change %q.", op.Pin)
	case !registered(op.NodeID):
		return Decision{}, NewAPIError(kerr.VoterNotFound, "Node %d is not registered.", op.NodeID)
	case op.Pin == VoterRemoved && len(others) == 0:
		return Decision{}, NewAPIError(kerr.InvalidRequest, "Node %d is the only voter. Add another controller first.",
			op.NodeID)
	case op.Pin == VoterAdded && len(others) >= maxPinnedVoters:
		return Decision{}, NewAPIError(kerr.InvalidRequest,
			"The metadata quorum already has %d voters and cannot have more. Remove one first.", len(others))
	}
	var d Decision
	if len(img.Controllers()) > 0 {
		others = slices.DeleteFunc(slices.Clone(others), func(id int32) bool { return img.Controller(id) == nil })
	}
	for _, id := range others {
		d.Records = append(d.Records, pinRecords(img, id, VoterAdded)...)
	}
	d.Records = append(d.Records, pinRecords(img, op.NodeID, op.Pin)...)
	return d, nil
}

// pinRecords returns the record that sets a node's pin, or none if the node already has that pin.
func pinRecords(img *Image, id int32, pin VoterPin) []Record {
	if img.VoterPin(id) == pin {
		return nil
	}
	if pin == VoterAutomatic {
		return []Record{voterPinTable.remove("", numberKey(id))}
	}
	return []Record{voterPinTable.set("", numberKey(id), pin)}
}
