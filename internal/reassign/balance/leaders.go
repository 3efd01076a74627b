package balance

import (
	"cmp"
	"slices"
)

// balanceLeaders reorders the replicas of the given partitions, to distribute preferred leadership as evenly as
// possible across the available brokers.
func (l *layout) balanceLeaders(reorderable []*plannedPartition) {
	count, led := map[int32]int{}, map[int32][]*plannedPartition{}
	for _, p := range l.partitions {
		if len(p.now) > 0 {
			count[p.now[0]]++
		}
	}
	for _, p := range reorderable {
		if len(p.now) > 1 {
			led[p.now[0]] = append(led[p.now[0]], p)
		}
	}
	nodes := slices.Clone(l.available)
	shiftOne := func() bool {
		slices.SortFunc(nodes, func(a, b *node) int {
			return cmp.Or(cmp.Compare(count[b.ID], count[a.ID]), cmp.Compare(a.ID, b.ID))
		})
		for _, from := range nodes {
			if count[from.ID] < count[nodes[len(nodes)-1].ID]+2 {
				break
			}
			chain := l.leaderChain(from.ID, count, led)
			for _, h := range chain {
				old := h.partition.now[0]
				led[old] = slices.DeleteFunc(led[old], func(p *plannedPartition) bool { return p == h.partition })
				led[h.to] = append(led[h.to], h.partition)
				count[old]--
				count[h.to]++
				h.partition.now[slices.Index(h.partition.now, h.to)], h.partition.now[0] = old, h.to
			}
			if len(chain) > 0 {
				return true
			}
		}
		return false
	}
	for more := true; more; {
		more = shiftOne()
	}
}

// handover is a change of a partition's preferred leader.
type handover struct {
	partition *plannedPartition
	to        int32
}

// leaderChain returns the shortest chain of handovers from broker start to a broker that leads at least two fewer
// partitions, or nil if there is none. Each broker in the chain hands the leadership of one partition to the next, so
// only the first and the last broker's leader counts change. Of equally short chains, the one whose last broker leads
// the fewest partitions is chosen.
func (l *layout) leaderChain(start int32, count map[int32]int, led map[int32][]*plannedPartition) (chain []handover) {
	via := map[int32]*plannedPartition{start: nil}
	for level := []int32{start}; len(level) > 0; {
		var next []int32
		for _, from := range level {
			for _, p := range led[from] {
				for _, id := range p.now[1:] {
					if _, seen := via[id]; !seen && l.nodes[id] != nil && !l.nodes[id].Unavailable {
						via[id] = p
						next = append(next, id)
					}
				}
				if len(via) == len(l.available) {
					break
				}
			}
		}
		if len(next) == 0 {
			return nil
		}
		end := slices.MinFunc(next, func(a, b int32) int { return cmp.Compare(count[a], count[b]) })
		if count[end]+2 <= count[start] {
			for at := end; at != start; at = via[at].now[0] {
				chain = append(chain, handover{via[at], at})
			}
			return chain
		}
		level = next
	}
	return nil
}
