package cluster

import (
	"sync"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// maxUnapplied is how many committed changes may wait to be applied. Beyond that the node neither decides nor receives
// changes until it has caught up.
const maxUnapplied = 4096

// applyQueue applies committed changes in order and concurrently with the loop: opening a thousand logs must not keep a
// node from its quorum.
type applyQueue struct {
	mu      sync.Mutex
	items   []quorum.Committed
	stopped bool
	// changed has a signal when there are new items.
	changed chan struct{}
	// emptied is signalled when a full queue has capacity again.
	emptied chan struct{}
}

func newApplyQueue() *applyQueue {
	return &applyQueue{changed: make(chan struct{}, 1), emptied: make(chan struct{}, 1)}
}

// add queues a change. After the end it fails the change's proposal instead.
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

// enqueueChange queues a committed change to be applied. Node.newest has it immediately.
func (n *Node) enqueueChange(item quorum.Committed) {
	n.newest.Store(item.Image)
	n.applyQueue.add(item)
}

// superseded reports whether newer metadata ended the leadership that p had in leaderEpoch. They may not be applied
// here yet, while other nodes already act on them.
func (n *Node) superseded(p *replica.Partition, leaderEpoch int32) bool {
	img := n.newest.Load()
	info := img.Partition(p.Name().Topic, p.Name().Partition)
	return info == nil || info.LeaderEpoch != leaderEpoch || img.Topic(p.Name().Topic).ID != p.TopicID()
}

// run calls apply for one change after the other until stop is closed.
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
