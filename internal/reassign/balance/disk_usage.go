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
	// minSwapGain is the smallest gain for which replicas are copied.
	minSwapGain = minByteGap / 16
)

func fewerBytes(a, b *node) int { return cmp.Or(cmp.Compare(a.bytes, b.bytes), compareLoad(a, b)) }

// swap exchanges a large replica of the fuller of two brokers for a small one of the emptier broker. small is nil if
// only the large replica moves.
type swap struct {
	large, small *plannedPartition
	// gain is how much the difference in disk usage shrinks, minus half of the bytes that must be copied. Subtracting
	// those bytes avoids large copies for a small improvement.
	gain int64
}

func (s swap) orBetter(other swap) swap {
	if other.gain > s.gain {
		return other
	}
	return s
}

// moveForBytes reduces the difference in disk usage between two brokers without unbalancing their replica counts. It
// either moves a replica to the broker with fewer replicas, or swaps a large replica for a small one. It makes a topic
// less even only if nothing else helps.
func (l *layout) moveForBytes(from, to *node) bool {
	if from.bytes-to.bytes < max(from.bytes/100*byteTolerancePercent, minByteGap) {
		return false
	}
	out, back := l.movableBySize(from, to), l.movableBySize(to, from)
	best := bestSwap(from, to, out, back)
	if best.gain < minSwapGain {
		return false
	}
	if even := bestEvenSwap(from, to, out, back); even.gain >= minSwapGain {
		best = even
	}

	l.move(best.large, from.ID, to)
	if best.small != nil {
		l.move(best.small, to.ID, from)
	}
	return true
}

// movableBySize returns all replicas that may move between two brokers, the smallest first.
func (l *layout) movableBySize(from, to *node) []*plannedPartition {
	list := slices.DeleteFunc(slices.Clone(from.hosted.all), func(p *plannedPartition) bool {
		return !l.mayMove(p, from.ID, to)
	})
	slices.SortStableFunc(list, func(p, q *plannedPartition) int { return cmp.Compare(p.Bytes, q.Bytes) })
	return list
}

// bestSwap takes small replicas from back, and pairs each with the replica in out that best evens out the two brokers'
// disk usage. Both lists are sorted by size.
func bestSwap(from, to *node, out, back []*plannedPartition) (best swap) {
	gap := from.bytes - to.bytes
	tries := maxCandidates
	if from.replicas() > to.replicas() {
		best = bestSwapFor(nil, out, gap)
		tries--
	}
	for _, small := range back[:min(len(back), tries)] {
		best = best.orBetter(bestSwapFor(small, out, gap))
	}
	return best
}

// bestSwapFor pairs small, which may be nil, with the replica in out that best closes a gap in disk usage.
func bestSwapFor(small *plannedPartition, out []*plannedPartition, gap int64) (best swap) {
	var smallBytes int64
	if small != nil {
		smallBytes = small.Bytes
	}
	at, _ := slices.BinarySearchFunc(out, smallBytes+gap/2, func(p *plannedPartition, n int64) int {
		return cmp.Compare(p.Bytes, n)
	})
	for _, large := range out[max(at-1, 0):min(at+1, len(out))] {
		gain := gap - abs(gap-2*(large.Bytes-smallBytes)) - (large.Bytes+smallBytes)/2
		best = best.orBetter(swap{large, small, gain})
	}
	return best
}

// bestEvenSwap is like bestSwap, but makes no topic less even. Either both replicas leave the broker that has more of
// their topic, or they belong to the same topic.
func bestEvenSwap(from, to *node, out, back []*plannedPartition) swap {
	surplus := func(list []*plannedPartition, a, b *node) []*plannedPartition {
		return slices.DeleteFunc(slices.Clone(list), func(p *plannedPartition) bool { return skew(p.topic, a, b) < 1 })
	}
	best := bestSwap(from, to, surplus(out, from, to), surplus(back, to, from))

	outByTopic := map[topicIndex][]*plannedPartition{}
	for _, p := range out {
		outByTopic[p.topic] = append(outByTopic[p.topic], p)
	}
	for _, small := range back {
		best = best.orBetter(bestSwapFor(small, outByTopic[small.topic], from.bytes-to.bytes))
	}
	return best
}
