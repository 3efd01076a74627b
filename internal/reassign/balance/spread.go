package balance

import (
	"cmp"
	"slices"
)

// Spread returns moves that raise the replication factor of the selected topics to the given value. New replicas go
// first to racks that have no replica of the partition, then to the brokers with the fewest replicas. Existing replicas
// are not moved. Only the partitions that grow are reordered, to even out leaders and second replicas.
func Spread(brokers []Broker, all []Partition, wanted func(topic string) bool, replicas int) []Move {
	l := newLayout(brokers, all)
	for _, p := range l.partitions {
		if wanted(p.Topic) && len(p.now) > 0 {
			l.grow(p, replicas)
		}
	}
	l.orderReplicas((*plannedPartition).changed)
	return l.moves()
}

// grow adds replicas to p, up to the given number. If it adds any, the preferred leader is an available broker.
func (l *layout) grow(p *plannedPartition, replicas int) {
	for len(p.now) < replicas {
		free := slices.DeleteFunc(slices.Clone(l.available), func(n *node) bool {
			return slices.Contains(p.now, n.ID) || !n.hasCapacityFor(p)
		})
		if len(free) == 0 {
			break
		}
		next := slices.MinFunc(free, func(a, b *node) int {
			return cmp.Or(compareBools(l.inRack(p, a.Rack) > 0, l.inRack(p, b.Rack) > 0), compareReplicas(a, b))
		})
		p.now = append(p.now, next.ID)
		next.add(p)
	}
	if p.changed() {
		isAvailable := func(id int32) bool { return l.nodes[id] != nil && !l.nodes[id].Unavailable }
		swapToFront(p.now, slices.IndexFunc(p.now, isAvailable))
	}
}
