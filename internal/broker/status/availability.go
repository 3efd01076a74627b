package status

import (
	"context"
	"errors"
	"slices"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
)

// availability decides which brokers and leaders this node reports as working. The metadata alone can't tell, because
// only a controller changes it: after the loss of a majority, it still shows every broker and every leader.
type availability struct {
	img  *metadata.Image
	self int32
	// noController is true if this node knows of no active controller.
	noController bool
	// notServing is true while this node is starting, or has lost its lease. It then leads no partition.
	notServing bool
	// versions has the other nodes that gossip reports as running. It is nil without gossip.
	versions map[int32]string
	// silent lists the brokers that haven't responded to a call. It stands in for gossip.
	silent []int32
}

// availability returns what this node currently knows.
func (v *View) availability(n *cluster.Node) availability {
	return v.builder(n, n.Quorum()).availability()
}

// cutOff reports whether this node can't name a working leader for any partition. Either no broker has a lease, or the
// others have elected leaders that this node doesn't know of.
func (a availability) cutOff() bool { return a.noController && a.notServing }

// unreachable reports whether this node has lost contact with another node.
func (a availability) unreachable(id int32) bool {
	if a.versions == nil {
		return slices.Contains(a.silent, id)
	}
	_, running := a.versions[id]
	return !running && id != a.self
}

// silentBrokers calls all brokers, and returns the others that don't respond.
func silentBrokers(ctx context.Context, n *cluster.Node) (silent []int32) {
	for _, b := range damagedReplicas(ctx, n) {
		if errors.Is(b.Err, cluster.ErrBrokerDown) || errors.Is(b.Err, context.DeadlineExceeded) {
			silent = append(silent, b.Broker)
		}
	}
	return silent
}

// missing reports whether a broker is unreachable, with no controller that could fence it.
func (a availability) missing(id int32) bool { return a.noController && a.unreachable(id) }

// active reports whether a broker is neither fenced nor missing.
func (a availability) active(id int32) bool {
	b := a.img.Broker(id)
	return b != nil && !b.Fenced && !a.missing(id)
}

// leader returns the broker that serves a partition, or -1 if the partition is offline.
func (a availability) leader(p *metadata.PartitionInfo) int32 {
	lostLease := p.Leader == a.self && a.notServing
	if a.cutOff() || lostLease || !a.active(p.Leader) {
		return -1
	}
	return p.Leader
}

// isr returns a partition's in-sync replicas, without those on missing brokers.
func (a availability) isr(p *metadata.PartitionInfo) []int32 {
	if !slices.ContainsFunc(p.ISR, a.missing) {
		return p.ISR
	}
	return slices.DeleteFunc(slices.Clone(p.ISR), a.missing)
}
