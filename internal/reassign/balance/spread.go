package balance

import (
	"cmp"
	"slices"
)

// Spread returns moves that raise the replication factor of the selected topics to the given value. New replicas go
// first to racks that have no replica of the partition, then to the brokers with the fewest replicas. Existing replicas
// are not moved. Preferred leaders are spread evenly.
func Spread(brokers []Broker, all []Partition, wanted func(topic string) bool, replicas int) (moves []Move) {
	byID := map[int32]Broker{}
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
	incoming := map[int32]int64{}
	for _, p := range all {
		if !wanted(p.Topic) || len(p.Replicas) == 0 {
			continue
		}
		to, racks := slices.Clone(p.Replicas), map[string]bool{}
		for _, id := range to {
			racks[byID[id].Rack] = true
		}
		for len(to) < replicas {
			free := slices.DeleteFunc(slices.Clone(brokers), func(b Broker) bool {
				return b.Unavailable || slices.Contains(to, b.ID) || !b.Fits(incoming[b.ID]+p.NewReplicaBytes())
			})
			if len(free) == 0 {
				break
			}
			next := slices.MinFunc(free, func(a, b Broker) int {
				return cmp.Or(compareBools(racks[a.Rack], racks[b.Rack]), cmp.Compare(has[a.ID], has[b.ID]),
					cmp.Compare(a.ID, b.ID))
			})
			to, racks[next.Rack] = append(to, next.ID), true
			has[next.ID]++
			incoming[next.ID] += p.NewReplicaBytes()
		}
		if len(to) == len(p.Replicas) {
			continue
		}
		leads[to[0]]--
		first := slices.MinFunc(to, func(a, b int32) int {
			return cmp.Or(compareBools(byID[a].Unavailable, byID[b].Unavailable), cmp.Compare(leads[a], leads[b]))
		})
		leads[first]++
		at := slices.Index(to, first)
		to = slices.Insert(slices.Delete(to, at, at+1), 0, first)
		moves = append(moves, Move{Partition: p, To: to})
	}
	return moves
}
