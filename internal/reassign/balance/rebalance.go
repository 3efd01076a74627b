package balance

import (
	"cmp"
	"slices"
)

// maxCandidates limits how many replicas of a set are considered for one move. It keeps planning fast in clusters with
// many partitions.
const maxCandidates = 128

// Rebalance returns the moves that balance the available brokers. Its goals are, in order of priority:
//
//  1. Each partition spans as many racks as it can.
//  2. Replica counts differ by at most one between brokers that can exchange replicas.
//  3. Disk usage is balanced, as long as the gain from moving or swapping a replica justifies copying it.
//  4. Each topic's preferred leaders are distributed as evenly as the replica lists allow, and then all leaders.
//  5. The same holds for the second replicas of each leader.
//
// Every copy serves one of the first three goals, and goes from a broker with a surplus directly to one with a deficit.
// Among the copies that serve a goal, those that spread a topic's replicas evenly are preferred.
func Rebalance(brokers []Broker, partitions []Partition) []Move {
	l := newLayout(brokers, partitions)
	l.keepsNamedRacks = true
	l.spreadOverRacks()
	// The loop terminates because every move lowers the variance of the brokers' replica counts, or keeps that variance
	// and lowers the variance of their disk usage.
	for changed := true; changed; {
		changed = l.balancePairs(compareLoad, l.moveForCount)
		changed = l.balancePairs(fewerBytes, l.moveForBytes) || changed
	}
	l.orderReplicas(func(*plannedPartition) bool { return true })
	return l.moves()
}

// spreadOverRacks finds partitions that have several replicas in one rack, and moves the extra replicas to named racks
// that have none.
func (l *layout) spreadOverRacks() {
	var racks []string
	for _, n := range l.available {
		if n.Rack != "" && !slices.Contains(racks, n.Rack) {
			racks = append(racks, n.Rack)
		}
	}
	for _, p := range l.partitions {
		isUnused := func(rack string) bool { return l.inRack(p, rack) == 0 }
		for moved := true; moved; {
			moved = slices.ContainsFunc(racks, isUnused) && l.moveToUnusedRack(p)
		}
	}
}

// moveToUnusedRack moves a replica that shares its rack with another to a named rack that has none. It reports whether
// that was possible.
func (l *layout) moveToUnusedRack(p *plannedPartition) bool {
	compare := func(a, b *node) int { return cmp.Or(compareReplicas(a, b), compareTopic(p, a, b), compareLoad(a, b)) }
	var from, to *node
	for _, id := range p.now {
		n := l.nodes[id]
		sharesRack := n != nil && !n.Unavailable && l.inRack(p, n.Rack) > 1
		if sharesRack && (from == nil || compare(n, from) > 0) {
			from = n
		}
	}
	if from == nil {
		return false
	}

	for _, n := range l.available {
		addsRack := n.Rack != "" && l.inRack(p, n.Rack) == 0
		if addsRack && n.hasCapacityFor(p) && (to == nil || compare(n, to) < 0) {
			to = n
		}
	}
	if to == nil {
		return false
	}
	l.move(p, from.ID, to)
	return true
}

// balancePairs calls step for pairs of brokers, starting with the largest imbalance, until step has failed for every
// pair. It reports whether any step succeeded.
func (l *layout) balancePairs(order func(a, b *node) int, step func(from, to *node) bool) (changed bool) {
	nodes, failed := slices.Clone(l.available), map[[2]*node]bool{}
	l.skewed = map[[2]*node]*skewedTopics{}
	stepOnce := func() bool {
		slices.SortFunc(nodes, order)
		for i, from := range slices.Backward(nodes) {
			for _, to := range nodes[:i] {
				if pair := [2]*node{from, to}; !failed[pair] {
					if step(from, to) {
						return true
					}
					failed[pair] = true
				}
			}
		}
		return false
	}
	for stepOnce() {
		changed = true
	}
	return changed
}

// movable returns up to maxCandidates replicas of a set that may move between two brokers. Each call resumes the scan
// of the set where the previous call stopped.
func (l *layout) movable(set *replicaSet, from, to *node) (found []*plannedPartition) {
	for range set.all {
		set.cursor = (set.cursor + 1) % len(set.all)
		if p := set.all[set.cursor]; l.mayMove(p, from.ID, to) {
			if found = append(found, p); len(found) == maxCandidates {
				break
			}
		}
	}
	return found
}

func hasReplicaSurplus(from, to *node) bool { return from.replicas() >= to.replicas()+2 }

// moveForCount moves a replica if one broker has at least two more replicas than the other.
func (l *layout) moveForCount(from, to *node) bool {
	if !hasReplicaSurplus(from, to) {
		return false
	}
	// In a large cluster, a sample of all replicas would often miss the topic that needs the move most.
	return l.moveBest(append(l.movable(&from.hosted, from, to), l.movableOfMostSkewed(from, to)...), from, to)
}

// moveBest moves one of the candidates to a broker that has fewer replicas, and reports whether there was one. It
// prefers the topic that is most skewed between the two brokers, and then a size that evens out their disk usage.
func (l *layout) moveBest(candidates []*plannedPartition, from, to *node) bool {
	ideal := max(from.bytes-to.bytes, 0) / int64(from.replicas()-to.replicas())
	similar := max(ideal/4, 1<<20)
	var best *plannedPartition
	var bestRank [5]int64
	for _, p := range candidates {
		// A move adds no copy to the plan if the plan already moves this replica, or if the target hosts it today.
		addsCopy := slices.Contains(p.Replicas, from.ID) && !slices.Contains(p.Replicas, to.ID)
		rank := [...]int64{oneIf(addsCopy), -int64(skew(p.topic, from, to)), abs(p.Bytes-ideal) / similar,
			oneIf(p.now[0] == from.ID), p.Bytes}
		if best == nil || slices.Compare(rank[:], bestRank[:]) < 0 {
			best, bestRank = p, rank
		}
	}
	if best == nil {
		return false
	}
	l.move(best, from.ID, to)
	return true
}
