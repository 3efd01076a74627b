package quorum

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// rackOf returns the rack of a broker or dedicated controller, or "" if it has none. A node without a rack is assumed
// to fail independently of all others.
func rackOf(img *metadata.Image, node int32) string {
	if b := img.Broker(node); b != nil && b.Rack != nil {
		return *b.Rack
	}
	if c := img.Controller(node); c != nil {
		return c.Rack
	}
	return ""
}

// rackCounts counts nodes by rack, omitting those that have none.
func rackCounts(img *metadata.Image, nodes []int32) map[string]int {
	counts := map[string]int{}
	for _, id := range nodes {
		if rack := rackOf(img, id); rack != "" {
			counts[rack]++
		}
	}
	return counts
}

// criticalRack returns a rack whose loss would leave the voters without a majority, and the number of voters in it. It
// returns "" and 0 if the quorum survives the loss of any rack.
func criticalRack(img *metadata.Image, voters []int32) (rack string, count int) {
	for name, n := range rackCounts(img, voters) {
		if 2*n < len(voters) {
			continue
		}
		// Two racks may have half of the voters each. The name then decides, so that the map's order doesn't.
		if rack == "" || name < rack {
			rack, count = name, n
		}
	}
	return rack, count
}

// canSpread reports whether a quorum of the given size can be chosen from the nodes so that it survives the loss of any
// rack.
func canSpread(img *metadata.Image, nodes []int32, size int) bool {
	usable := len(nodes)
	for _, n := range rackCounts(img, nodes) {
		usable -= max(n-(size-1)/2, 0)
	}
	return usable >= size
}

// eligibleVoters returns the nodes that may become voters. If there are enough dedicated controllers, only those are
// eligible.
func eligibleVoters(img *metadata.Image, nodes []int32) (eligible, dedicated []int32) {
	for _, id := range nodes {
		if img.VoterPin(id) == metadata.VoterRemoved {
			continue
		}
		eligible = append(eligible, id)
		if img.Controller(id) != nil {
			dedicated = append(dedicated, id)
		}
	}
	if len(dedicated) >= minVotersWithControllers {
		return dedicated, dedicated
	}
	return eligible, dedicated
}

// registeredNodes returns the IDs of all brokers and dedicated controllers.
func registeredNodes(img *metadata.Image) (nodes []int32) {
	for _, b := range img.Brokers() {
		nodes = append(nodes, b.ID)
	}
	for _, c := range img.Controllers() {
		nodes = append(nodes, c.ID)
	}
	return nodes
}

// WantedVotersOf returns how many of the given nodes should vote. It prefers three voters that survive the loss of a
// rack to five that do not.
func WantedVotersOf(img *metadata.Image, nodes []int32) int {
	eligible, dedicated := eligibleVoters(img, nodes)
	wanted := WantedVoters(len(eligible), len(dedicated))
	if wanted > 3 && !canSpread(img, eligible, wanted) && canSpread(img, eligible, 3) {
		return 3
	}
	return wanted
}

// MajorityRack returns the rack whose loss would leave the voters without a majority, or "" if there is none. It also
// reports whether another choice of voters among the registered nodes would avoid that. The controller changes the
// voters accordingly once those nodes are up.
func MajorityRack(img *metadata.Image, voters []int32) (rack string, avoidable bool) {
	rack, _ = criticalRack(img, voters)
	if rack == "" {
		return "", false
	}
	eligible, dedicated := eligibleVoters(img, registeredNodes(img))
	if len(dedicated) < minVotersWithControllers {
		// These dedicated controllers always vote, so no choice of voters helps if too many of them share a rack.
		if shared, n := criticalRack(img, dedicated); shared != "" && n > 1 {
			return rack, false
		}
	}
	pinned := slices.DeleteFunc(slices.Clone(voters), func(id int32) bool {
		return img.VoterPin(id) != metadata.VoterAdded || rackOf(img, id) != rack
	})
	size := WantedVotersOf(img, eligible)
	return rack, size > 1 && 2*len(pinned) < size && canSpread(img, eligible, size)
}
