package balance

import (
	"cmp"
	"slices"
)

const (
	// Two brokers count as balanced if their disk usage differs by less than byteTolerancePercent of the larger amount, or
	// by less than minByteGap. Partition sizes change all the time, so without this tolerance every repeated rebalance
	// would move replicas.
	byteTolerancePercent = 10
	minByteGap           = 16 << 20
	// maxCandidates limits how many of a broker's replicas are considered for one move. It keeps planning fast in clusters
	// with many partitions.
	maxCandidates = 128
)

// Rebalance returns the moves that balance the available brokers. Its goals are, in order of priority:
//
//  1. Each partition spans as many racks as it can.
//  2. Replica counts differ by at most one between brokers that can exchange replicas.
//  3. Disk usage is balanced, as long as the gain from moving or swapping a replica justifies copying it.
//  4. Preferred leaders are distributed as evenly as the replica lists allow. This step copies no data.
//
// Every move serves one of these goals, and goes from a broker with a surplus directly to one with a deficit.
func Rebalance(brokers []Broker, partitions []Partition) []Move {
	l := newLayout(brokers, partitions)
	l.spreadOverRacks()
	// The loop terminates because every move lowers the variance of the brokers' replica counts, or keeps that variance
	// and lowers the variance of their disk usage.
	for changed := true; changed; {
		changed = l.balancePairs(compareLoad, l.moveForCount)
		changed = l.balancePairs(fewerBytes, l.moveForBytes) || changed
	}
	l.balanceLeaders(l.partitions)
	return l.moves()
}

// spreadOverRacks finds partitions that have several replicas in one rack, and moves the extra replicas to racks that
// have none.
func (l *layout) spreadOverRacks() {
	for _, p := range l.partitions {
		for range p.now {
			var from, to *node
			for _, id := range p.now {
				n := l.nodes[id]
				if n != nil && !n.Unavailable && l.inRack(p, n.Rack) > 1 && (from == nil || compareLoad(n, from) > 0) {
					from = n
				}
			}
			for _, n := range l.available {
				if from != nil && l.inRack(p, n.Rack) == 0 && n.hasCapacityFor(p) && (to == nil || compareLoad(n, to) < 0) {
					to = n
				}
			}
			if to == nil {
				break
			}
			l.move(p, from.ID, to)
		}
	}
}

func fewerBytes(a, b *node) int { return cmp.Or(cmp.Compare(a.bytes, b.bytes), compareLoad(a, b)) }

// balancePairs calls step for pairs of brokers, starting with the largest imbalance, until step has failed for every
// pair. It reports whether any step succeeded.
func (l *layout) balancePairs(order func(a, b *node) int, step func(from, to *node) bool) (changed bool) {
	nodes, failed := slices.Clone(l.available), map[[2]*node]bool{}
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

// movable returns up to maxCandidates partitions whose replica may move between two brokers. Each call resumes the scan
// of the source broker's replicas where the previous call stopped.
func (l *layout) movable(from, to *node) (found []*plannedPartition) {
	for range from.hosted {
		from.cursor = (from.cursor + 1) % len(from.hosted)
		if p := from.hosted[from.cursor]; l.mayMove(p, from.ID, to) {
			if found = append(found, p); len(found) == maxCandidates {
				break
			}
		}
	}
	return found
}

// moveForCount moves a replica if one broker has at least two more replicas than the other. It prefers a replica whose
// move also evens out the brokers' disk usage. Among replicas of similar size, it prefers one of the topic that is most
// unevenly distributed between the two brokers.
func (l *layout) moveForCount(from, to *node) bool {
	surplus := len(from.hosted) - len(to.hosted)
	if surplus < 2 {
		return false
	}
	candidates := l.movable(from, to)
	if len(candidates) == 0 {
		return false
	}
	ideal := max(from.bytes-to.bytes, 0) / int64(surplus)
	similar := max(ideal/4, 1<<20)
	// original reports whether moving p would add a copy to the plan. It would not if the plan already moves this replica,
	// or if the target broker hosts the partition today. Moves that add no copy are preferred.
	original := func(p *plannedPartition) bool {
		return slices.Contains(p.Replicas, from.ID) && !slices.Contains(p.Replicas, to.ID)
	}
	skew := func(p *plannedPartition) int { return from.byTopic[p.Topic] - to.byTopic[p.Topic] }
	l.move(slices.MinFunc(candidates, func(a, b *plannedPartition) int {
		return cmp.Or(compareBools(original(a), original(b)),
			cmp.Compare(abs(a.Bytes-ideal)/similar, abs(b.Bytes-ideal)/similar), cmp.Compare(skew(b), skew(a)),
			compareBools(a.now[0] == from.ID, b.now[0] == from.ID), cmp.Compare(a.Bytes, b.Bytes))
	}), from.ID, to)
	return true
}

// moveForBytes reduces the difference in disk usage between two brokers without unbalancing their replica counts. It
// either moves a replica to the broker with fewer replicas, or swaps a large replica for a small one.
func (l *layout) moveForBytes(from, to *node) bool {
	gap := from.bytes - to.bytes
	if gap < max(from.bytes/100*byteTolerancePercent, minByteGap) {
		return false
	}
	// Sort both brokers' replicas by size. The search below takes small replicas from the emptier broker, and pairs each
	// with the replica on the fuller broker that best evens out their disk usage.
	bySize := func(a, b *node) []*plannedPartition {
		list := slices.DeleteFunc(slices.Clone(a.hosted), func(p *plannedPartition) bool { return !l.mayMove(p, a.ID, b) })
		slices.SortStableFunc(list, func(p, q *plannedPartition) int { return cmp.Compare(p.Bytes, q.Bytes) })
		return list
	}
	back := bySize(to, from)
	if len(from.hosted) > len(to.hosted) {
		back = slices.Insert(back, 0, nil) // a plain move, without a swap
	}
	var bestOut, bestBack *plannedPartition
	var bestGain int64
	out := bySize(from, to)
	for _, small := range back[:min(len(back), maxCandidates)] {
		var smallBytes int64
		if small != nil {
			smallBytes = small.Bytes
		}
		at, _ := slices.BinarySearchFunc(out, smallBytes+gap/2, func(p *plannedPartition, n int64) int {
			return cmp.Compare(p.Bytes, n)
		})
		for _, large := range out[max(at-1, 0):min(at+1, len(out))] {
			// The gain is how much the difference in disk usage shrinks, minus half of the bytes that must be copied.
			// Subtracting those bytes avoids large copies for a small improvement.
			gain := gap - abs(gap-2*(large.Bytes-smallBytes)) - (large.Bytes+smallBytes)/2
			if gain > bestGain {
				bestOut, bestBack, bestGain = large, small, gain
			}
		}
	}
	if bestGain < minByteGap/16 {
		return false
	}
	l.move(bestOut, from.ID, to)
	if bestBack != nil {
		l.move(bestBack, to.ID, from)
	}
	return true
}
