package status

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/storage"
)

// addRackWarnings warns of what makes the loss of a rack worse than it has to be. s.Nodes must have their cordons.
func (m statusBuilder) addRackWarnings(s *httpapi.ClusterStatus) {
	if rack, avoidable := quorum.MajorityRack(m.img, m.quorum.Voters); rack != "" && m.hasSeveralRacks() {
		remedy := "add nodes so that the voters span three racks"
		if avoidable {
			remedy = "the controller will replace voters once the nodes in the other racks are up"
		}
		s.Warnings = append(s.Warnings, fmt.Sprintf("losing rack %s would stop the metadata quorum; %s", rack, remedy))
	}

	racks := racksOf(s.Nodes)
	if len(racks.byBroker) == 0 {
		return
	}
	if len(racks.without) > 0 {
		s.Warnings = append(s.Warnings, fmt.Sprintf("broker.rack is not set on %s, but on other brokers, so replicas may "+
			"share a rack unnoticed; set it, restart, and run kbroker cluster rebalance", nameBrokers(racks.without)))
	}
	if n, first := racks.countNarrow(m.img); n > 0 {
		finding := fmt.Sprintf("%d partitions span fewer racks than they could, such as %s", n, first)
		if n == 1 {
			finding = fmt.Sprintf("partition %s spans fewer racks than it could", first)
		}
		s.Warnings = append(s.Warnings, finding+"; run kbroker cluster rebalance")
	}
}

// brokerRacks has the racks of a cluster's brokers.
type brokerRacks struct {
	byBroker map[int32]string
	// without lists the brokers that have no rack.
	without []int32
	// open lists the racks with a broker that can take new replicas.
	open []string
}

func racksOf(nodes []httpapi.NodeStatus) brokerRacks {
	r := brokerRacks{byBroker: map[int32]string{}}
	for _, n := range nodes {
		if n.ControllerOnly {
			continue
		}
		if n.Rack == "" {
			r.without = append(r.without, n.ID)
			continue
		}

		r.byBroker[n.ID] = n.Rack
		takesReplicas := n.State != httpapi.NodeFenced && !n.Cordoned
		if takesReplicas && !slices.Contains(r.open, n.Rack) {
			r.open = append(r.open, n.Rack)
		}
	}
	return r
}

// countNarrow counts the partitions that could span more racks and aren't being moved, and returns the first.
func (r brokerRacks) countNarrow(img *metadata.Image) (n int, first storage.TopicPartition) {
	for _, name := range img.TopicNames() {
		for i, p := range img.Topic(name).Partitions {
			if p.Reassigning() || !r.isNarrow(p.Replicas) {
				continue
			}
			if n == 0 {
				first = storage.TopicPartition{Topic: name, Partition: int32(i)}
			}
			n++
		}
	}
	return n, first
}

// isNarrow reports whether two replicas share a rack although an open rack has none. A replica on a broker without a
// rack may be anywhere, and that broker has its own warning.
func (r brokerRacks) isNarrow(replicas []int32) bool {
	var spanned []string
	sharesRack := false
	for _, id := range replicas {
		if rack, known := r.byBroker[id]; known {
			sharesRack = sharesRack || slices.Contains(spanned, rack)
			spanned = append(spanned, rack)
		}
	}
	isUnused := func(rack string) bool { return !slices.Contains(spanned, rack) }
	return sharesRack && slices.ContainsFunc(r.open, isUnused)
}

// hasSeveralRacks reports whether the brokers are in more than one rack. If they are not, no choice of voters can
// survive the loss of a rack.
func (m statusBuilder) hasSeveralRacks() bool {
	racks := map[string]bool{}
	for _, b := range m.img.Brokers() {
		if b.Rack != nil {
			racks[*b.Rack] = true
		}
	}
	return len(racks) > 1
}
