package cluster

import (
	"slices"
	"sync"

	"github.com/kbroker/kbroker/cluster/replica"
)

// servingWatchers are notified when a node may have started to serve partitions.
type servingWatchers struct {
	mu  sync.Mutex
	all []func()
}

// OnServing makes the node call fn whenever it may have started to serve partitions that it leads according to its
// metadata: it acquired its lease, or a log was opened after a crash. Subscribe reports changes of the metadata. fn
// must return quickly.
func (n *Node) OnServing(fn func()) {
	n.onServing.mu.Lock()
	defer n.onServing.mu.Unlock()
	n.onServing.all = append(n.onServing.all, fn)
}

func (n *Node) serving() {
	n.onServing.mu.Lock()
	all := slices.Clone(n.onServing.all)
	n.onServing.mu.Unlock()
	for _, fn := range all {
		fn()
	}
}

// opened is called for each log that was opened after a crash.
func (n *Node) opened(p *replica.Partition) {
	if n.replication != nil {
		n.replication.Follow(p)
	}
	n.serving()
}
