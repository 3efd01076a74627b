package assign

import (
	"cmp"
	"slices"
	"unicode/utf16"
)

// Range gives each member a contiguous range of partitions of every topic. Topics with equal numbers of partitions and
// subscribers get the same ranges. Static members are assigned first, in the order of their instance IDs, so that they
// keep their ranges across restarts.
func Range(g Group) map[string]Partitions {
	subscribers := make(map[[16]byte]int32, len(g.NumPartitions))
	members := make([]*Member, len(g.Members))
	for i := range g.Members {
		members[i] = &g.Members[i]
		for _, id := range g.Members[i].Topics {
			subscribers[id]++
		}
	}
	slices.SortFunc(members, func(a, b *Member) int {
		switch {
		case a.InstanceID != nil && b.InstanceID != nil:
			return compareStrings(*a.InstanceID, *b.InstanceID)
		case a.InstanceID != nil:
			return -1
		case b.InstanceID != nil:
			return 1
		}
		return compareStrings(a.ID, b.ID)
	})

	served := make(map[[16]byte]int32, len(subscribers)) // number of members that already have their range
	out := make(map[string]Partitions, len(members))
	for _, m := range members {
		has := make(Partitions, len(m.Topics))
		for _, id := range m.Topics {
			n, k, i := g.NumPartitions[id], subscribers[id], served[id]
			served[id]++
			first := n/k*i + min(i, n%k)
			end := n/k*(i+1) + min(i+1, n%k)
			if first == end {
				continue
			}
			row := make([]int32, end-first)
			for j := range row {
				row[j] = first + int32(j)
			}
			has[id] = row
		}
		out[m.ID] = has
	}
	return out
}

// compareStrings compares strings like Java's String.compareTo.
func compareStrings(a, b string) int {
	for i := range min(len(a), len(b)) {
		if a[i] >= 0x80 || b[i] >= 0x80 {
			return slices.Compare(utf16.Encode([]rune(a)), utf16.Encode([]rune(b)))
		}
	}
	return cmp.Compare(a, b)
}
