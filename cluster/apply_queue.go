package cluster

import (
	"sync"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// maxUnapplied is the maximum number of committed changes that are waiting to be applied. At the limit, the node
// neither proposes nor receives changes until it has caught up.
const maxUnapplied = 4096

// applyQueue applies committed changes in order, on a goroutine separate from the Raft loop, so that opening a thousand
// logs doesn't stall the node's participation in the quorum.
type applyQueue struct {
	mu      sync.Mutex
	items   []quorum.Committed
	stopped bool
	// changed is signaled when items are added.
	changed chan struct{}
	// emptied is signaled when the queue is no longer full.
	emptied chan struct{}
}

func newApplyQueue() *applyQueue {
	return &applyQueue{changed: make(chan struct{}, 1), emptied: make(chan struct{}, 1)}
}

// add queues a change. If the queue has stopped, it fails the change's proposal instead.
func (q *applyQueue) add(item quorum.Committed) {
	q.mu.Lock()
	stopped := q.stopped
	if !stopped {
		q.items = append(q.items, item)
	}
	q.mu.Unlock()
	if stopped && item.Proposal != nil {
		item.Proposal.Finish(nil, quorum.ErrControllerMoved)
	}
	wake.Signal(q.changed)
}

// full reports whether maxUnapplied changes are waiting.
func (q *applyQueue) full() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) >= maxUnapplied
}

// enqueueChange queues a committed change to be applied. Node.latest reflects the change immediately.
func (n *Node) enqueueChange(item quorum.Committed) {
	n.latest.Store(item.Image)
	n.applyQueue.add(item)
}

// run calls apply for each change in order until stop is closed.
func (q *applyQueue) run(stop <-chan struct{}, apply func(metadata.Delta, *metadata.Image)) {
	for {
		q.mu.Lock()
		items := q.items
		q.items = nil
		q.mu.Unlock()
		if len(items) >= maxUnapplied {
			wake.Signal(q.emptied)
		}
		for i, item := range items {
			select {
			case <-stop:
				q.end(items[i:])
				return
			default:
			}
			apply(item.Delta, item.Image)
			if item.Proposal != nil {
				item.Proposal.Finish(item.Result, nil)
			}
		}
		if len(items) > 0 {
			continue
		}
		select {
		case <-stop:
			q.end(nil)
			return
		case <-q.changed:
		}
	}
}

// end fails the proposals of all changes that will not be applied.
func (q *applyQueue) end(items []quorum.Committed) {
	q.mu.Lock()
	q.stopped = true
	items = append(items, q.items...)
	q.items = nil
	q.mu.Unlock()
	for _, item := range items {
		if item.Proposal != nil {
			item.Proposal.Finish(nil, quorum.ErrControllerMoved)
		}
	}
}
