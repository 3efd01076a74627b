package cluster

import (
	"slices"
	"sync"

	"github.com/kbroker/kbroker/cluster/replica"
)

// servingWatchers holds the callbacks that are registered with OnServing.
type servingWatchers struct {
	mu  sync.Mutex
	all []func()
}

// OnServing registers fn to be called whenever a partition that this node leads may have become available without a
// metadata change: the node acquired its lease, or a log was recovered after a crash. Use Subscribe for metadata
// changes. fn must return quickly.
func (n *Node) OnServing(fn func()) {
	n.onServing.mu.Lock()
	defer n.onServing.mu.Unlock()
	n.onServing.all = append(n.onServing.all, fn)
}

func (n *Node) notifyServing() {
	n.onServing.mu.Lock()
	all := slices.Clone(n.onServing.all)
	n.onServing.mu.Unlock()
	for _, fn := range all {
		fn()
	}
}

// onLogOpened is called for each log that was opened after a crash.
func (n *Node) onLogOpened(p *replica.Partition) {
	if n.replication != nil {
		n.replication.Follow(p)
	}
	n.notifyServing()
}
