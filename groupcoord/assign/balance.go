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
	subscribers := map[[16]byte][]int32{}
	for i, m := range o.members {
		for _, id := range m.Topics {
			if o.owners[id] != nil {
				subscribers[id] = append(subscribers[id], int32(i))
			}
		}
	}
	// Topics with the most partitions per subscriber come first, because they are the most constrained.
	each := func(id [16]byte) float64 { return float64(len(o.owners[id])) / float64(len(subscribers[id])) }
	topics := slices.SortedFunc(maps.Keys(subscribers), func(a, b [16]byte) int {
		return cmp.Or(cmp.Compare(each(b), each(a)), cmp.Compare(len(subscribers[a]), len(subscribers[b])), compareIDs(a, b))
	})
	s := &balancer{ownership: o, first: make([]int32, len(o.members)), end: make([]int32, len(o.members))}
	for _, id := range topics {
		s.reset(subscribers[id])
		for p, owner := range o.owners[id] {
			if owner == noOwner {
				o.setOwner(id, int32(p), s.nextLeastLoaded())
			}
		}
	}

	topics = slices.DeleteFunc(topics, func(id [16]byte) bool { return len(subscribers[id]) < 2 })
	last := -1 // the last topic in which a partition moved
	for range maxRounds {
		for i, id := range topics {
			if i == last {
				return
			}
			if s.balanceTopic(id, subscribers[id]) || last == -1 {
				last = i
			}
		}
	}
}

// balancer orders a topic's subscribers by load, which is the number of partitions that a member owns. It tracks two
// ranges of that list that grow towards each other: the least loaded members at the front, and the most loaded members
// at the back. The fields low and high hold the load of each range. A member of the front range that has already
// received a partition has a load of low+1. A member of the back range that has already given one up has a load of
// high-1.
type balancer struct {
	*ownership
	// subscribers are sorted by load.
	subscribers []int32
	// low is the load of the least loaded members, subscribers[:lowEnd]. lowNext is the next one to receive a partition.
	low, lowEnd, lowNext int
	// high is the load of the most loaded members, subscribers[highStart:highEnd]. highNext is the next one to give up a
	// partition. Members after highEnd have no partitions of the topic left.
	high, highStart, highEnd, highNext int

	// partitions are the topic's partitions, sorted by owner. Those of member i that haven't moved yet are
	// partitions[first[i]:end[i]].
	partitions []int32
	first, end []int32
}

// reset initializes the balancer with a topic's subscribers, and returns the difference between the highest and the
// lowest load.
func (s *balancer) reset(subscribers []int32) int {
	s.subscribers = append(s.subscribers[:0], subscribers...)
	slices.SortFunc(s.subscribers, func(a, b int32) int {
		return cmp.Or(cmp.Compare(s.load[a], s.load[b]), cmp.Compare(a, b))
	})
	n := len(s.subscribers)
	lightest, heaviest := s.load[s.subscribers[0]], s.load[s.subscribers[n-1]]
	s.low, s.lowEnd, s.lowNext = lightest-1, 0, 0
	s.high, s.highStart, s.highEnd, s.highNext = heaviest+1, n, n, n-1
	return heaviest - lightest
}

// nextLeastLoaded returns the next member to receive a partition.
func (s *balancer) nextLeastLoaded() int32 {
	if s.lowNext >= s.lowEnd {
		s.low++
		for s.lowEnd < len(s.subscribers) && s.load[s.subscribers[s.lowEnd]] == s.low {
			s.lowEnd++
		}
		s.lowNext = 0
	}
	s.lowNext++
	return s.subscribers[s.lowNext-1]
}

// nextMostLoaded returns the next member that gives up a partition of the topic, or noOwner.
func (s *balancer) nextMostLoaded() int32 {
	for {
		if s.highNext < s.highStart {
			if s.highEnd <= s.highStart && s.highStart > 0 { // no member in the range has a partition to give up
				s.high = s.load[s.subscribers[s.highStart-1]]
			} else {
				s.high--
			}
			for s.highStart > 0 && s.load[s.subscribers[s.highStart-1]] == s.high {
				s.highStart--
			}
			s.highNext = s.highEnd - 1
		}
		if s.highNext < 0 {
			return noOwner
		}
		i := s.subscribers[s.highNext]
		if s.first[i] < s.end[i] {
			s.highNext--
			return i
		}
		s.highEnd--
		s.subscribers[s.highNext], s.subscribers[s.highEnd] = s.subscribers[s.highEnd], i
		s.highNext--
	}
}

// balanceTopic moves a topic's partitions from its most loaded subscribers to the least loaded, and reports whether any
// moved.
func (s *balancer) balanceTopic(topic [16]byte, subscribers []int32) (moved bool) {
	if s.reset(subscribers) <= 1 {
		return false
	}
	s.sortPartitions(topic, subscribers)
	for {
		from := s.nextMostLoaded()
		if from == noOwner {
			return moved
		}
		s.end[from]--
		to := s.nextLeastLoaded()
		if s.high-s.low <= 1 {
			return moved
		}
		s.setOwner(topic, s.partitions[s.end[from]], to)
		moved = true
	}
}

// sortPartitions groups the topic's partitions by owner.
func (s *balancer) sortPartitions(topic [16]byte, subscribers []int32) {
	owners := s.owners[topic]
	for _, i := range subscribers {
		s.end[i] = 0
	}
	for _, i := range owners {
		s.end[i]++
	}
	at := int32(0)
	for _, i := range subscribers {
		s.first[i], at = at, at+s.end[i]
		s.end[i] = s.first[i]
	}
	s.partitions = slices.Grow(s.partitions[:0], len(owners))[:len(owners)]
	for p, i := range owners {
		s.partitions[s.end[i]] = int32(p)
		s.end[i]++
	}
}
