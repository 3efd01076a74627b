package assign

import (
	"cmp"
	"maps"
	"slices"
)

// maxRounds limits the balancing passes over all topics. With overlapping subscriptions each pass improves the balance,
// but full convergence isn't worth waiting for.
const maxRounds = 16

// balance distributes partitions among members with different subscriptions. It first assigns the unowned ones, then
// moves partitions from the most loaded members to the least loaded, topic by topic, until nothing moves.
func (o *ownership) balance() {
	readers := map[[16]byte][]int32{}
	for i, m := range o.members {
		for _, id := range m.Topics {
			if o.owners[id] != nil {
				readers[id] = append(readers[id], int32(i))
			}
		}
	}
	// Topics with many partitions per subscriber come first, because they leave the least choice.
	each := func(id [16]byte) float64 { return float64(len(o.owners[id])) / float64(len(readers[id])) }
	topics := slices.SortedFunc(maps.Keys(readers), func(a, b [16]byte) int {
		return cmp.Or(cmp.Compare(each(b), each(a)), cmp.Compare(len(readers[a]), len(readers[b])), compareIDs(a, b))
	})
	s := &balancer{ownership: o, first: make([]int32, len(o.members)), end: make([]int32, len(o.members))}
	for _, id := range topics {
		s.reset(readers[id])
		for p, owner := range o.owners[id] {
			if owner == noOwner {
				o.give(id, int32(p), s.lightest())
			}
		}
	}

	topics = slices.DeleteFunc(topics, func(id [16]byte) bool { return len(readers[id]) < 2 })
	last := -1 // the topic that changed last
	for range maxRounds {
		for i, id := range topics {
			if i == last {
				return
			}
			if s.balanceTopic(id, readers[id]) || last == -1 {
				last = i
			}
		}
	}
}

// balancer orders a topic's subscribers by load. Two ranges of them grow towards each other: the lightest, with low
// partitions each, and the heaviest, with high. A member of a range that has had its turn counts as having one more, or
// one less.
type balancer struct {
	*ownership
	// readers are sorted by load.
	readers []int32
	// low is the load of the lightest, readers[:lowEnd]. lowNext is the next to receive a partition.
	low, lowEnd, lowNext int
	// high is the load of the heaviest, readers[highStart:highEnd]. highNext is the next to give one up. Members after
	// highEnd have no partitions of the topic left.
	high, highStart, highEnd, highNext int

	// partitions are the topic's partitions, sorted by owner. Those of member i that haven't moved yet are
	// partitions[first[i]:end[i]].
	partitions []int32
	first, end []int32
}

// reset starts on a topic's subscribers, and returns the difference between the highest and the lowest load.
func (s *balancer) reset(readers []int32) int {
	s.readers = append(s.readers[:0], readers...)
	slices.SortFunc(s.readers, func(a, b int32) int {
		return cmp.Or(cmp.Compare(s.load[a], s.load[b]), cmp.Compare(a, b))
	})
	n := len(s.readers)
	lightest, heaviest := s.load[s.readers[0]], s.load[s.readers[n-1]]
	s.low, s.lowEnd, s.lowNext = lightest-1, 0, 0
	s.high, s.highStart, s.highEnd, s.highNext = heaviest+1, n, n, n-1
	return heaviest - lightest
}

// lightest returns the next member that gets a partition.
func (s *balancer) lightest() int32 {
	if s.lowNext >= s.lowEnd {
		s.low++
		for s.lowEnd < len(s.readers) && s.load[s.readers[s.lowEnd]] == s.low {
			s.lowEnd++
		}
		s.lowNext = 0
	}
	s.lowNext++
	return s.readers[s.lowNext-1]
}

// heaviest returns the next member that gives up a partition of the topic, or noOwner.
func (s *balancer) heaviest() int32 {
	for {
		if s.highNext < s.highStart {
			if s.highEnd <= s.highStart && s.highStart > 0 { // no member in the range has a partition to give
				s.high = s.load[s.readers[s.highStart-1]]
			} else {
				s.high--
			}
			for s.highStart > 0 && s.load[s.readers[s.highStart-1]] == s.high {
				s.highStart--
			}
			s.highNext = s.highEnd - 1
		}
		if s.highNext < 0 {
			return noOwner
		}
		i := s.readers[s.highNext]
		if s.first[i] < s.end[i] {
			s.highNext--
			return i
		}
		s.highEnd--
		s.readers[s.highNext], s.readers[s.highEnd] = s.readers[s.highEnd], i
		s.highNext--
	}
}

// balanceTopic moves a topic's partitions from its heaviest subscribers to the lightest, and reports whether any moved.
func (s *balancer) balanceTopic(topic [16]byte, readers []int32) (moved bool) {
	if s.reset(readers) <= 1 {
		return false
	}
	s.sortPartitions(topic, readers)
	for {
		from := s.heaviest()
		if from == noOwner {
			return moved
		}
		s.end[from]--
		to := s.lightest()
		if s.high-s.low <= 1 {
			return moved
		}
		s.give(topic, s.partitions[s.end[from]], to)
		moved = true
	}
}

// sortPartitions groups the topic's partitions by owner.
func (s *balancer) sortPartitions(topic [16]byte, readers []int32) {
	owners := s.owners[topic]
	for _, i := range readers {
		s.end[i] = 0
	}
	for _, i := range owners {
		s.end[i]++
	}
	at := int32(0)
	for _, i := range readers {
		s.first[i], at = at, at+s.end[i]
		s.end[i] = s.first[i]
	}
	s.partitions = slices.Grow(s.partitions[:0], len(owners))[:len(owners)]
	for p, i := range owners {
		s.partitions[s.end[i]] = int32(p)
		s.end[i]++
	}
}
