package metadata

import (
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// placement assigns the replicas of new partitions to brokers (KIP-36). Leaders are assigned round-robin among the
// active brokers. The replicas of a partition go to as many racks as possible, including racks whose brokers are all
// down. If such racks were skipped, a topic created during an outage would never have a replica in that rack. The
// followers of each leader are spread evenly over the other brokers, and so are its second replicas, which lead if it
// fails.
//
// A placement tracks its own assignments, so it must be used for only one topic. Its results depend only on its inputs.
type placement struct {
	img    *Image
	ring   []*BrokerInfo // brokers that may lead; neighbors are in different racks where possible
	others []*BrokerInfo // brokers that are fenced or shutting down
	// follows counts the follower replicas of each broker. pairs counts them for each pair of leader and follower.
	follows map[int32]int
	pairs   map[[2]int32]int
	// seconds counts the second replicas for each pair of leader and follower, and rackSeconds for each leader's rack.
	seconds     map[[2]int32]int
	rackSeconds map[rackFollower]int
}

// rackFollower is a broker that follows a leader in the given rack.
type rackFollower struct {
	leaderRack string
	follower   int32
}

// newPlacement returns a placement for the given replication factor, or an error if there are too few brokers. Cordoned
// brokers get no replicas (KIP-1066).
func newPlacement(img *Image, replicas int, cordoned func(brokerID int32) bool) (*placement, *APIError) {
	p := &placement{img: img, follows: map[int32]int{}, pairs: map[[2]int32]int{}, seconds: map[[2]int32]int{},
		rackSeconds: map[rackFollower]int{}}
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
		return nil, NewAPIError(kerr.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): All brokers are currently fenced, or have all their log "+
				"directories cordoned.", replicas)
	case replicas > registered:
		return nil, NewAPIError(kerr.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached because "+
				"only %d broker(s) are registered or some brokers have all their log directories cordoned.",
			replicas, replicas, registered)
	}
	return p, nil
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
	placed := []int32{p.ring[n%len(p.ring)].ID}
	for len(placed) < replicas {
		next, _ := p.nextFollower(n, placed)
		placed = p.addFollower(placed, next)
	}
	p.orderFollowers(placed)
	return placed
}

// grown returns a partition's replica list, extended to the given count. An inactive broker is used only if its rack
// has no replica yet. Leaders are assigned round-robin, as in place.
func (p *placement) grown(n int, has []int32, replicas int) []int32 {
	grown, leader := slices.Clone(has), p.ring[n%len(p.ring)]
	if len(grown) < replicas && !slices.Contains(grown, leader.ID) && p.replicasByRack(grown)[rackOf(leader)] == 0 {
		grown = append(grown, leader.ID)
	}
	for len(grown) < replicas {
		next, addsRack := p.nextFollower(n, grown)
		if next == nil || (!next.Active() && !addsRack) {
			break
		}
		if !addsRack && !slices.Contains(grown, leader.ID) {
			next = leader
		}
		grown = p.addFollower(grown, next)
	}
	if slices.Contains(grown, leader.ID) {
		grown = append([]int32{leader.ID}, withoutID(grown, leader.ID)...)
	}
	p.orderFollowers(grown)
	return grown
}

// orderFollowers sorts the followers in a replica list, so that the partitions of a failed broker or rack get different
// new leaders. Those that were second least often come first, and inactive brokers last.
func (p *placement) orderFollowers(replicas []int32) {
	if len(replicas) < 2 {
		return
	}
	leader, followers := replicas[0], replicas[1:]
	var rack string
	if b := p.img.Broker(leader); b != nil {
		rack = rackOf(b)
	}
	rank := func(id int32) []int {
		inactive := 1
		if b := p.img.Broker(id); b != nil && b.Active() {
			inactive = 0
		}
		return []int{inactive, p.seconds[[2]int32{leader, id}], p.rackSeconds[rackFollower{rack, id}]}
	}
	slices.SortStableFunc(followers, func(a, b int32) int { return slices.Compare(rank(a), rank(b)) })

	p.seconds[[2]int32{leader, followers[0]}]++
	p.rackSeconds[rackFollower{rack, followers[0]}]++
}

func (p *placement) addFollower(placed []int32, b *BrokerInfo) []int32 {
	p.follows[b.ID]++
	p.pairs[[2]int32{placed[0], b.ID}]++
	return append(placed, b.ID)
}

// nextFollower returns the best broker for another replica of partition n, or nil if every broker already has a replica
// of it.
func (p *placement) nextFollower(n int, placed []int32) (best *BrokerInfo, addsRack bool) {
	inRack := p.replicasByRack(placed)
	var bestRank [6]int
	for _, brokers := range [][]*BrokerInfo{p.ring, p.others} {
		for _, b := range brokers {
			if slices.Contains(placed, b.ID) {
				continue
			}
			inactive := 0
			if !b.Active() {
				inactive = 1
			}
			// Ties are broken pseudo-randomly. Taking the next broker on the ring would favor the brokers that come right after
			// a skipped one.
			tie := rand.NewPCG(uint64(n), uint64(b.ID)).Uint64()
			rank := [...]int{min(inRack[rackOf(b)], 1), inactive, inRack[rackOf(b)], p.pairs[[2]int32{placed[0], b.ID}],
				p.follows[b.ID], int(tie >> 33)}
			if best == nil || slices.Compare(rank[:], bestRank[:]) < 0 {
				best, bestRank = b, rank
			}
		}
	}
	return best, bestRank[0] == 0
}

func (p *placement) replicasByRack(placed []int32) map[string]int {
	counts := map[string]int{}
	for _, brokers := range [][]*BrokerInfo{p.ring, p.others} {
		for _, b := range brokers {
			if slices.Contains(placed, b.ID) {
				counts[rackOf(b)]++
			}
		}
	}
	return counts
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

// NumBrokers returns the number of registered brokers.
func (i *Image) NumBrokers() int { return len(i.brokers) }
