package balance

import (
	"cmp"
	"fmt"
	"slices"
)

// NoTargetError reports a replica that cannot be moved off its broker without lowering its partition's fault tolerance.
type NoTargetError struct {
	Partition Partition
	// LosesRack is true if other brokers could host the replica, but each of those moves would concentrate the partition's
	// replicas in fewer racks.
	LosesRack bool
}

func (e *NoTargetError) Error() string {
	p := e.Partition
	if e.LosesRack {
		return fmt.Sprintf("after the move, the replicas of %s-%d would be concentrated in fewer racks. First add a broker "+
			"to the rack of the broker that is being removed", p.Topic, p.Partition)
	}
	return fmt.Sprintf("partition %s-%d has %d replicas, and too few available brokers would remain to host them. Add a "+
		"broker first", p.Topic, p.Partition, len(p.Replicas))
}

// NoCapacityError reports a replica for which no suitable broker has enough spare capacity.
type NoCapacityError struct {
	Partition Partition
	// Brokers could host the replica if they had the capacity.
	Brokers []int32
}

func (e *NoCapacityError) Error() string {
	return fmt.Sprintf("brokers %v have too little capacity for partition %s-%d", e.Brokers, e.Partition.Topic,
		e.Partition.Partition)
}

// Evacuate returns the moves that remove all replicas from the brokers listed in leaving. Those brokers may already be
// unregistered. No other replica is moved. Any error is a *NoTargetError or a *NoCapacityError.
func Evacuate(brokers []Broker, partitions []Partition, leaving []int32) ([]Move, error) {
	brokers = slices.Clone(brokers)
	for i, b := range brokers {
		brokers[i].Unavailable = b.Unavailable || slices.Contains(leaving, b.ID)
	}
	l := newLayout(brokers, partitions)
	isLeaving := func(id int32) bool { return slices.Contains(leaving, id) }
	affected := slices.DeleteFunc(slices.Clone(l.partitions), func(p *plannedPartition) bool {
		return !slices.ContainsFunc(p.now, isLeaving)
	})
	// Move the largest partitions first, so that the small ones can correct the remaining imbalance.
	slices.SortStableFunc(affected, func(a, b *plannedPartition) int { return cmp.Compare(b.Bytes, a.Bytes) })
	for _, p := range affected {
		for _, id := range p.Replicas {
			if !isLeaving(id) {
				continue
			}
			to, err := l.targetFor(p, id)
			if err != nil {
				return nil, err
			}
			l.move(p, id, to)
		}
	}
	// Choosing targets by topic can leave the replica counts uneven. Giving a copy another target costs nothing.
	l.balancePairs(compareLoad, func(from, to *node) bool {
		return hasReplicaSurplus(from, to) && l.moveBest(l.movable(&from.copies, from, to), from, to)
	})
	l.orderReplicas((*plannedPartition).changed)
	return l.moves(), nil
}

// targetFor chooses the target broker for a replica. It prefers a rack that has no replica of the partition, then the
// broker with the fewest replicas of the topic, then the least loaded broker.
func (l *layout) targetFor(p *plannedPartition, from int32) (*node, error) {
	free := slices.DeleteFunc(slices.Clone(l.available), func(n *node) bool { return slices.Contains(p.now, n.ID) })
	allowed := slices.DeleteFunc(slices.Clone(free), func(n *node) bool { return !l.keepsFaultTolerance(p, from, n) })
	if len(allowed) == 0 {
		return nil, &NoTargetError{Partition: *p.Partition, LosesRack: len(free) > 0}
	}
	var full []int32
	for _, n := range allowed {
		if !n.hasCapacityFor(p) {
			full = append(full, n.ID)
		}
	}
	if len(full) == len(allowed) {
		return nil, &NoCapacityError{Partition: *p.Partition, Brokers: full}
	}
	allowed = slices.DeleteFunc(allowed, func(n *node) bool { return slices.Contains(full, n.ID) })
	sharesRack := func(n *node) bool {
		others := l.inRack(p, n.Rack)
		if source := l.nodes[from]; source != nil && source.Rack == n.Rack {
			others--
		}
		return others > 0
	}
	return slices.MinFunc(allowed, func(a, b *node) int {
		return cmp.Or(compareBools(sharesRack(a), sharesRack(b)), compareTopic(p, a, b), compareLoad(a, b))
	}), nil
}
