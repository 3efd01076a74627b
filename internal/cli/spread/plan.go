package spread

import (
	"cmp"
	"slices"
)

// broker is a broker that can have replicas.
type broker struct {
	ID   int32
	Rack string
	// Away says that the broker is registered but not running. It keeps its replicas but gets no new ones.
	Away bool
}

// Partition is a partition and its replicas, the preferred leader first.
type Partition struct {
	Topic     string
	Partition int32
	Replicas  []int32
}

// move is a partition that gets more replicas.
type move struct {
	Partition
	To []int32
}

// plan returns moves for the partitions that wanted selects and that have fewer replicas than they should. New replicas
// go to racks without one first, then to the brokers with the fewest replicas. Existing replicas stay. Preferred
// leaders are spread evenly over the brokers. The result depends only on the arguments.
func plan(brokers []broker, all []Partition, wanted func(topic string) bool, replicas int) (moves []move) {
	byID := map[int32]broker{}
	for _, b := range brokers {
		byID[b.ID] = b
	}
	has, leads := map[int32]int{}, map[int32]int{}
	for _, p := range all {
		for i, id := range p.Replicas {
			has[id]++
			if i == 0 {
				leads[id]++
			}
		}
	}
	for _, p := range all {
		if !wanted(p.Topic) || len(p.Replicas) == 0 {
			continue
		}
		to, racks := slices.Clone(p.Replicas), map[string]bool{}
		for _, id := range to {
			racks[byID[id].Rack] = true
		}
		for len(to) < replicas {
			free := slices.DeleteFunc(slices.Clone(brokers), func(b broker) bool { return b.Away || slices.Contains(to, b.ID) })
			if len(free) == 0 {
				break
			}
			next := slices.MinFunc(free, func(a, b broker) int {
				return cmp.Or(compareBools(racks[a.Rack], racks[b.Rack]), cmp.Compare(has[a.ID], has[b.ID]),
					cmp.Compare(a.ID, b.ID))
			})
			to, racks[next.Rack] = append(to, next.ID), true
			has[next.ID]++
		}
		if len(to) == len(p.Replicas) {
			continue
		}
		leads[to[0]]--
		first := slices.MinFunc(to, func(a, b int32) int {
			return cmp.Or(compareBools(byID[a].Away, byID[b].Away), cmp.Compare(leads[a], leads[b]))
		})
		leads[first]++
		at := slices.Index(to, first)
		to = slices.Insert(slices.Delete(to, at, at+1), 0, first)
		moves = append(moves, move{Partition: p, To: to})
	}
	return moves
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
