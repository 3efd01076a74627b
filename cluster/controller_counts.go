package cluster

import (
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
)

// ControllerCounts counts events in the cluster since this node started, for metrics. The counts are derived from
// metadata changes, so they match on all nodes, except that a node that catches up from a snapshot misses some events.
type ControllerCounts struct {
	// LeaderElections counts how often a partition got a new leader, or a new leader epoch for the same leader.
	// UncleanElections counts the elections whose new leader wasn't in the ISR.
	LeaderElections, UncleanElections uint64
	// Offline counts how often a partition lost its leader and no new leader was elected.
	Offline uint64
	// Fencings and Unfencings count how often a broker was fenced and unfenced.
	Fencings, Unfencings uint64
	// ISRShrinks and ISRExpands count the ISR changes of the partitions that this node leads.
	ISRShrinks, ISRExpands uint64
	// ControllerElections counts elections of the active controller, including re-elections of the same node.
	ControllerElections uint64
	// ActiveController is the ID of the active controller, or -1 if it is unknown.
	ActiveController int32
}

// controllerCounts maintains the ControllerCounts. recordDelta and recordQuorum must each be called from a single
// goroutine. Any goroutine may read the counts.
type controllerCounts struct {
	nodeID                                            int32
	elections, unclean, offline, fencings, unfencings atomic.Uint64
	shrinks, expands, controllers                     atomic.Uint64
	// fenced holds the fenced state of each broker at the last recordDelta.
	fenced          map[int32]bool
	controllerEpoch int32
	initialized     bool // set after the first delta, which contains the whole image and isn't counted
}

// recordDelta counts the events in a delta.
func (c *controllerCounts) recordDelta(d metadata.Delta, img *metadata.Image) {
	first := !c.initialized
	c.initialized = true
	if first {
		c.fenced = map[int32]bool{}
		for _, b := range img.Brokers() {
			c.fenced[b.ID] = b.Fenced
		}
		return
	}
	for _, id := range d.Brokers {
		b := img.Broker(id)
		if b == nil {
			delete(c.fenced, id)
			continue
		}
		was, known := c.fenced[id]
		switch {
		case b.Fenced && known && !was:
			c.fencings.Add(1)
		case !b.Fenced && (!known || was):
			c.unfencings.Add(1)
		}
		c.fenced[id] = b.Fenced
	}
	for _, p := range d.Partitions {
		if p.Old == nil {
			continue
		}
		switch {
		case p.New.LeaderEpoch == p.Old.LeaderEpoch:
		case p.New.Leader < 0:
			c.offline.Add(1)
		default:
			c.elections.Add(1)
			if p.New.Recovering && !p.Old.Recovering {
				c.unclean.Add(1)
			}
		}
		if p.New.Leader == c.nodeID {
			switch {
			case len(p.New.ISR) < len(p.Old.ISR):
				c.shrinks.Add(1)
			case len(p.New.ISR) > len(p.Old.ISR):
				c.expands.Add(1)
			}
		}
	}
}

// recordQuorum counts a controller election if q has a leader in a new term.
func (c *controllerCounts) recordQuorum(q quorum.Quorum) {
	if q.LeaderID >= 0 && q.LeaderEpoch != c.controllerEpoch {
		c.controllerEpoch = q.LeaderEpoch
		c.controllers.Add(1)
	}
}

func (c *controllerCounts) counts(q quorum.Quorum) ControllerCounts {
	return ControllerCounts{
		LeaderElections: c.elections.Load(), UncleanElections: c.unclean.Load(), Offline: c.offline.Load(),
		Fencings: c.fencings.Load(), Unfencings: c.unfencings.Load(), ISRShrinks: c.shrinks.Load(),
		ISRExpands:          c.expands.Load(),
		ControllerElections: c.controllers.Load(), ActiveController: q.LeaderID,
	}
}

// ControllerCounts returns the events that this node has counted in the cluster.
func (n *Node) ControllerCounts() ControllerCounts { return n.counts.counts(n.Quorum()) }
