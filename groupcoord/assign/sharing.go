package assign

import (
	"math"
	"slices"
)

// sharing assigns partitions (places) to members, with the same number of members for each partition.
type sharing struct {
	members []*Member
	// readers are the numbers of the participating members, ascending. The others lose their assignment.
	readers []int32
	// offer are the available places. number is the index of each in places, or -1.
	offer  []place
	number map[place]int32
	// places are in order of first appearance. came counts the members that had each of them.
	places []place
	came   []int
	// held are the places of each member.
	held [][]int32
	// holders are the members of each place, once the retained assignments are known.
	holders [][]int32
}

func newSharing(members []*Member, readers []int32, offer []place) *sharing {
	s := &sharing{members: members, readers: readers, offer: offer, number: make(map[place]int32, len(offer)),
		held: make([][]int32, len(members))}
	for _, p := range offer {
		s.number[p] = -1
	}
	return s
}

// has records a member's current partitions of a topic.
func (s *sharing) has(member int, topic [16]byte) {
	for _, p := range s.members[member].keepOrder(topic) {
		if n, ok := s.number[place{topic, p}]; ok {
			if n < 0 {
				n = s.place(place{topic, p})
			}
			s.came[n]++
			s.held[member] = append(s.held[member], n)
		}
	}
}

func (s *sharing) place(p place) int32 {
	n := int32(len(s.places))
	s.number[p] = n
	s.places, s.came = append(s.places, p), append(s.came, 0)
	return n
}

// share computes the assignment. hash is the hash function of Kafka's tables of partitions.
func (s *sharing) share(hash func(place) uint32) {
	for _, p := range s.offer {
		if s.number[p] < 0 {
			s.place(p)
		}
	}
	if len(s.places) == 0 {
		return
	}
	hashOf := func(n int32) uint32 { return hash(s.places[n]) }
	perPlace := (len(s.readers) + len(s.places) - 1) / len(s.places)
	perMember := s.memberQuotas(perPlace * len(s.places))

	s.holders = make([][]int32, len(s.places))
	load := make([]int, len(s.members))
	for i, held := range s.held {
		if n := len(held) - perMember[i]; n > 0 {
			held = tableOrder(held, grownTable(len(held)), hashOf)[n:]
		}
		for _, n := range held {
			s.holders[n] = append(s.holders[n], int32(i))
		}
		load[i] = len(held)
	}
	for n, holders := range s.holders {
		if excess := len(holders) - perPlace; excess > 0 {
			holders = tableOrder(holders, grownTable(s.came[n]), hashNumber)
			for _, i := range holders[:excess] {
				load[i]--
			}
			s.holders[n] = holders[excess:]
		}
	}

	t := &roundRobin{load: load, quota: perMember, seen: make([]int32, len(s.members))}
	for _, i := range s.readers {
		if load[i] < perMember[i] {
			t.members = append(t.members, i)
		}
	}
	t.open = len(t.members)
	numbers := make([]int32, len(s.places)) // computeIfAbsent inserts at the head of the bucket
	for i := range numbers {
		numbers[i] = int32(len(numbers) - 1 - i)
	}
	for _, n := range tableOrder(numbers, sizedTable(len(s.offer), len(s.places)), hashOf) {
		if t.open == 0 {
			break
		}
		s.holders[n] = t.fill(n, s.holders[n], perPlace)
	}
}

// memberQuotas divides a number of places evenly among the participating members.
func (s *sharing) memberQuotas(total int) []int {
	quotas := make([]int, len(s.members))
	each := float64(total) / float64(len(s.readers))
	for i, member := range s.readers {
		quotas[member] = int(math.Ceil(each*float64(i+1))) - int(math.Ceil(each*float64(i)))
	}
	return quotas
}

// appendTo adds the places to the members' partitions.
func (s *sharing) appendTo(members []Partitions) {
	for n, holders := range s.holders {
		p := s.places[n]
		for _, i := range holders {
			members[i][p.topic] = append(members[i][p.topic], p.partition)
		}
	}
}

// roundRobin gives places in turn to members that have too few.
type roundRobin struct {
	load, quota []int
	// members are those that had too few when the round started. next is the one whose turn it is.
	members []int32
	next    int
	// gave is set if the round has assigned a place.
	gave bool
	// open is how many members still have too few.
	open int
	// seen holds, for each member, the last place that it held, plus one.
	seen []int32
}

// fill returns a place's holders, with new ones added up to the required number.
func (t *roundRobin) fill(n int32, holders []int32, want int) []int32 {
	for _, i := range holders {
		t.seen[i] = n + 1
	}
	for missing := want - len(holders); missing > 0 && t.open > 0; {
		if t.next == len(t.members) {
			if !t.gave {
				break
			}
			t.members = slices.DeleteFunc(t.members, func(i int32) bool { return t.load[i] >= t.quota[i] })
			t.next, t.gave = 0, false
		}
		i := t.members[t.next]
		t.next++
		if t.seen[i] == n+1 {
			continue
		}
		holders = append(holders, i)
		missing--
		t.gave = true
		t.load[i]++
		if t.load[i] >= t.quota[i] {
			t.open--
		}
	}
	return holders
}
