package assign

import (
	"math"
	"slices"
)

// sharedAssigner assigns partitions to share group members, with the same number of members for each partition.
type sharedAssigner struct {
	members []*Member
	// subscribers are the indexes of the participating members, in ascending order. All other members lose their
	// assignment.
	subscribers []int32
	// assignable lists the partitions to assign. indexOf maps each of them to its index in the partitions field, or to -1
	// until intern has added it there.
	assignable []topicPartition
	indexOf    map[topicPartition]int32
	// partitions lists the partitions in the order in which the assigner first saw them. previousHolders counts, for each
	// of them, the members that it was previously assigned to.
	partitions      []topicPartition
	previousHolders []int
	// held lists the partitions of each member, as indexes into partitions.
	held [][]int32
	// holders lists the members that each partition is assigned to. It is filled in once the assigner has decided which of
	// the previous assignments to keep.
	holders [][]int32
}

func newSharedAssigner(members []*Member, subscribers []int32, assignable []topicPartition) *sharedAssigner {
	s := &sharedAssigner{members: members, subscribers: subscribers, assignable: assignable,
		indexOf: make(map[topicPartition]int32, len(assignable)), held: make([][]int32, len(members))}
	for _, p := range assignable {
		s.indexOf[p] = -1
	}
	return s
}

// addCurrent records a member's current partitions of a topic.
func (s *sharedAssigner) addCurrent(member int, topic [16]byte) {
	for _, p := range s.members[member].partitionOrder(topic) {
		if n, ok := s.indexOf[topicPartition{topic, p}]; ok {
			if n < 0 {
				n = s.intern(topicPartition{topic, p})
			}
			s.previousHolders[n]++
			s.held[member] = append(s.held[member], n)
		}
	}
}

func (s *sharedAssigner) intern(p topicPartition) int32 {
	n := int32(len(s.partitions))
	s.indexOf[p] = n
	s.partitions, s.previousHolders = append(s.partitions, p), append(s.previousHolders, 0)
	return n
}

// assign computes the assignment. hash is the hash function that Kafka's assignor uses for partitions.
func (s *sharedAssigner) assign(hash func(topicPartition) uint32) {
	for _, p := range s.assignable {
		if s.indexOf[p] < 0 {
			s.intern(p)
		}
	}
	if len(s.partitions) == 0 {
		return
	}
	hashOf := func(n int32) uint32 { return hash(s.partitions[n]) }
	perPartition := (len(s.subscribers) + len(s.partitions) - 1) / len(s.partitions)
	perMember := s.memberQuotas(perPartition * len(s.partitions))

	s.holders = make([][]int32, len(s.partitions))
	load := make([]int, len(s.members))
	for i, held := range s.held {
		if n := len(held) - perMember[i]; n > 0 {
			held = tableOrder(held, grownTableSize(len(held)), hashOf)[n:]
		}
		for _, n := range held {
			s.holders[n] = append(s.holders[n], int32(i))
		}
		load[i] = len(held)
	}
	for n, holders := range s.holders {
		if excess := len(holders) - perPartition; excess > 0 {
			holders = tableOrder(holders, grownTableSize(s.previousHolders[n]), hashNumber)
			for _, i := range holders[:excess] {
				load[i]--
			}
			s.holders[n] = holders[excess:]
		}
	}

	t := &roundRobin{load: load, quota: perMember, seen: make([]int32, len(s.members))}
	for _, i := range s.subscribers {
		if load[i] < perMember[i] {
			t.members = append(t.members, i)
		}
	}
	t.belowQuota = len(t.members)
	// The partitions are listed in reverse order to match Kafka, which adds them to a hash table with computeIfAbsent.
	// That method inserts at the front of a bucket.
	numbers := make([]int32, len(s.partitions))
	for i := range numbers {
		numbers[i] = int32(len(numbers) - 1 - i)
	}
	for _, n := range tableOrder(numbers, presizedTableSize(len(s.assignable), len(s.partitions)), hashOf) {
		if t.belowQuota == 0 {
			break
		}
		s.holders[n] = t.fill(n, s.holders[n], perPartition)
	}
}

// memberQuotas divides a number of partitions evenly among the participating members.
func (s *sharedAssigner) memberQuotas(total int) []int {
	quotas := make([]int, len(s.members))
	each := float64(total) / float64(len(s.subscribers))
	for i, member := range s.subscribers {
		quotas[member] = int(math.Ceil(each*float64(i+1))) - int(math.Ceil(each*float64(i)))
	}
	return quotas
}

// appendTo adds the assigned partitions to the members' assignments.
func (s *sharedAssigner) appendTo(members []Partitions) {
	for n, holders := range s.holders {
		p := s.partitions[n]
		for _, i := range holders {
			members[i][p.topic] = append(members[i][p.topic], p.partition)
		}
	}
}

// roundRobin assigns partitions in turn to the members that are below their quota.
type roundRobin struct {
	load, quota []int
	// members lists the members that were below their quota at the start of the current pass over this list. next is the
	// index of the member whose turn it is.
	members []int32
	next    int
	// assignedAny is set if the current pass over members has assigned a partition.
	assignedAny bool
	// belowQuota is the number of members that are still below their quota.
	belowQuota int
	// seen prevents fill from assigning a partition to the same member twice. When fill starts on partition n, it sets the
	// entry of each member that already holds the partition to n+1.
	seen []int32
}

// fill assigns partition n to more members, until it has the wanted number of holders. It returns the extended list of
// holders.
func (t *roundRobin) fill(n int32, holders []int32, want int) []int32 {
	for _, i := range holders {
		t.seen[i] = n + 1
	}
	for missing := want - len(holders); missing > 0 && t.belowQuota > 0; {
		if t.next == len(t.members) {
			if !t.assignedAny {
				break
			}
			t.members = slices.DeleteFunc(t.members, func(i int32) bool { return t.load[i] >= t.quota[i] })
			t.next, t.assignedAny = 0, false
		}
		i := t.members[t.next]
		t.next++
		if t.seen[i] == n+1 {
			continue
		}
		holders = append(holders, i)
		missing--
		t.assignedAny = true
		t.load[i]++
		if t.load[i] >= t.quota[i] {
			t.belowQuota--
		}
	}
	return holders
}
