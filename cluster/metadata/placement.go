package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/dirs"
)

// placement spreads the replicas of new partitions over the brokers (KIP-36): each broker leads in turn, partitions
// with the same leader have their followers on different brokers, and the replicas of a partition are in different
// racks where possible. It depends on nothing but its inputs.
type placement struct {
	ring   []*BrokerInfo // brokers that may lead; neighbours are in different racks where possible
	others []*BrokerInfo // fenced brokers and those about to stop: used only if the others are too few
	racks  int
}

// newPlacement returns a placement for topics with this many replicas, or why there can't be one. Cordoned brokers get
// no replicas (KIP-1066).
func newPlacement(img *Image, replicas int, cordoned func(brokerID int32) bool) (*placement, *Refusal) {
	p := &placement{}
	byRack := map[string][]*BrokerInfo{}
	var racks []string
	for _, b := range img.Brokers() {
		if cordoned(b.ID) {
			continue
		}
		if !b.Active() {
			p.others = append(p.others, b)
			continue
		}
		rack := rackOf(b)
		if byRack[rack] == nil {
			racks = append(racks, rack)
		}
		byRack[rack] = append(byRack[rack], b)
	}
	slices.Sort(racks)
	p.racks = len(racks)
	for more := true; more; {
		more = false
		for _, rack := range racks {
			if brokers := byRack[rack]; len(brokers) > 0 {
				p.ring = append(p.ring, brokers[0])
				byRack[rack] = brokers[1:]
				more = true
			}
		}
	}
	switch registered := len(p.ring) + len(p.others); {
	case len(p.ring) == 0:
		return nil, Refuse(kerr.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): All brokers are currently fenced, or have all their log "+
				"directories cordoned.", replicas)
	case replicas > registered:
		return nil, Refuse(kerr.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached because "+
				"only %d broker(s) are registered or some brokers have all their log directories cordoned.",
			replicas, replicas, registered)
	}
	return p, nil
}

// cordonedBrokers returns a function that reports whether all data directories of a broker are cordoned. This node
// doesn't know the directories of other brokers: those count as cordoned only if the setting says so for all
// directories.
func cordonedBrokers(img *Image, env Env) func(int32) bool {
	return func(id int32) bool {
		layers := img.Layers(env.Static, id, "")
		cordoned := layers.List(config.Broker, "cordoned.log.dirs")
		if len(cordoned) == 0 {
			return false
		}
		if id != env.NodeID {
			return slices.Contains(cordoned, dirs.AllDirs)
		}
		for _, dir := range logDirs(layers) {
			if !slices.Contains(cordoned, dir) && !slices.Contains(cordoned, dirs.AllDirs) {
				return false
			}
		}
		return true
	}
}

// logDirs returns a broker's data directories, as configured.
func logDirs(layers config.Layers) []string {
	if paths := layers.List(config.Broker, "log.dirs"); len(paths) > 0 {
		return paths
	}
	return layers.List(config.Broker, "log.dir")
}

func rackOf(b *BrokerInfo) string {
	if b.Rack == nil {
		return ""
	}
	return *b.Rack
}

// place returns the replicas of a partition, the leader first. n is the partition's number plus the topic's
// placementStart.
func (p *placement) place(n, replicas int) []int32 {
	size := len(p.ring)
	first := n % size
	placed := []int32{p.ring[first].ID}
	usedRacks := map[string]bool{rackOf(p.ring[first]): true}
	taken := map[int]bool{first: true}
	if size > 1 {
		shift := n / size % (size - 1) // the first follower moves on by one with every round
		for len(placed) < replicas && len(placed) < size {
			next := -1
			for step := range size - 1 {
				at := (first + 1 + (shift+step)%(size-1)) % size
				if taken[at] {
					continue
				}
				if len(usedRacks) < p.racks && usedRacks[rackOf(p.ring[at])] {
					if next < 0 {
						next = at
					}
					continue
				}
				next = at
				break
			}
			taken[next] = true
			usedRacks[rackOf(p.ring[next])] = true
			placed = append(placed, p.ring[next].ID)
		}
	}
	for i := 0; len(placed) < replicas; i++ {
		placed = append(placed, p.others[i].ID)
	}
	return placed
}

// grown returns the replicas of a partition that gets more of them, as long as there are brokers that may lead. Each
// broker leads in turn, as with place.
func (p *placement) grown(n int, has []int32, replicas int) []int32 {
	size := len(p.ring)
	grown, racks := slices.Clone(has), map[string]bool{}
	for _, b := range p.ring {
		if slices.Contains(has, b.ID) {
			racks[rackOf(b)] = true
		}
	}
	for _, anyRack := range []bool{false, true} { // first racks without a replica
		for step := 0; step < size && len(grown) < replicas; step++ {
			b := p.ring[(n+step)%size]
			if slices.Contains(grown, b.ID) || !anyRack && racks[rackOf(b)] {
				continue
			}
			racks[rackOf(b)] = true
			grown = append(grown, b.ID)
		}
	}
	if first := p.ring[n%size].ID; slices.Contains(grown, first) {
		grown = append([]int32{first}, withoutID(grown, first)...)
	}
	return grown
}

// newPartition returns a partition with these replicas; ok is false if none of their brokers can lead.
func newPartition(img *Image, replicas []int32) (PartitionInfo, bool) {
	p := PartitionInfo{Replicas: replicas}
	for _, id := range replicas {
		if b := img.Broker(id); b != nil && b.Active() {
			p.ISR = append(p.ISR, id)
		}
	}
	if len(p.ISR) == 0 {
		return p, false
	}
	p.Leader = p.ISR[0]
	return p, true
}
