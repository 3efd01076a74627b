package control

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// events wakes those who wait for something, whenever anything may have changed that they can wait for. Brokers are
// watched only while somebody waits.
type events struct {
	// waiters is replaced whenever one comes or goes; nil if there is none.
	waiters atomic.Pointer[[]*waiter]

	mu sync.Mutex // guards the rest, and the replacement of waiters. tell doesn't take it.
	// nodes has the brokers that were watched last, and what ends that.
	nodes map[*cluster.Node]*watched
}

// watched is a broker whose changes are followed.
type watched struct {
	// groups end the watching of groups; nil while nobody waits.
	groups []func()
}

// waiter is one call that waits. It watches partitions itself.
type waiter struct {
	woken      chan struct{} // has room for one signal
	partitions map[*replica.Partition]struct{}
	counts     map[*replica.Partition]*recordCount
	// others are what else wakes the waiter, each with what ends that.
	others map[string]func()
}

// also has something else wake the waiter: watch begins that, and returns what ends it.
func (w *waiter) also(what string, watch func() (stop func())) {
	if w.others[what] == nil {
		w.others[what] = watch()
	}
}

// tell wakes everybody. It is quick, and may be called with locks held.
func (e *events) tell() {
	if all := e.waiters.Load(); all != nil {
		for _, w := range *all {
			wake.Signal(w.woken)
		}
	}
}

// Wake is part of replica.Watcher.
func (w *waiter) Wake(int64, bool) { wake.Signal(w.woken) }

// watch wakes the waiter when there may be more to read in a partition.
func (w *waiter) watch(p *replica.Partition) {
	if _, watches := w.partitions[p]; !watches {
		w.partitions[p] = struct{}{}
		p.Watch(w)
	}
}

func (e *events) join() *waiter {
	w := &waiter{woken: make(chan struct{}, 1), partitions: map[*replica.Partition]struct{}{},
		counts: map[*replica.Partition]*recordCount{}, others: map[string]func(){}}
	e.mu.Lock()
	defer e.mu.Unlock()
	all := []*waiter{w}
	if old := e.waiters.Load(); old != nil {
		all = slices.Concat(*old, all)
	}
	e.waiters.Store(&all)
	return w
}

func (e *events) leave(w *waiter) {
	for p := range w.partitions {
		p.Unwatch(w)
	}
	for _, stop := range w.others {
		stop()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	all := slices.DeleteFunc(slices.Clone(*e.waiters.Load()), func(x *waiter) bool { return x == w })
	if len(all) > 0 {
		e.waiters.Store(&all)
		return
	}
	e.waiters.Store(nil)
	for _, n := range e.nodes {
		n.unfollow()
	}
}

func (n *watched) unfollow() {
	for _, stop := range n.groups {
		stop()
	}
	n.groups = nil
}

// follow watches these brokers, and no others. Somebody waits.
func (e *events) follow(brokers []Broker) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for node, n := range e.nodes {
		if !slices.ContainsFunc(brokers, func(b Broker) bool { return b.Node() == node }) {
			n.unfollow()
			delete(e.nodes, node)
		}
	}
	for _, b := range brokers {
		n := e.nodes[b.Node()]
		if n == nil {
			if e.nodes == nil {
				e.nodes = map[*cluster.Node]*watched{}
			}
			n = &watched{}
			e.nodes[b.Node()] = n
			b.Node().Subscribe(func(metadata.Delta, *metadata.Image) { e.tell() }) // for good: it costs next to nothing
			b.Node().OnServing(e.tell)
		}
		if n.groups == nil {
			n.groups = []func(){
				b.Groups().Runtime().Watch(func(bool) { e.tell() }),
				b.ShareStates().Runtime().Watch(func(wrote bool) { // who looks at a group's lag reads there, too
					if wrote {
						e.tell()
					}
				}),
				b.Transactions().Runtime().Watch(func(bool) { e.tell() }),
			}
		}
	}
}

// await calls holds until it returns true or an error, or ctx ends: at once, and again after each change. It reports
// whether holds returned true.
func (c *Control) await(ctx context.Context, holds func(w *waiter, brokers []Broker) (bool, error)) (bool, error) {
	w := c.events.join()
	defer c.events.leave(w)
	for {
		brokers := c.cfg.Brokers()
		c.events.follow(brokers)
		if ok, err := holds(w, brokers); ok || err != nil {
			return ok, err
		}
		select {
		case <-w.woken:
		case <-ctx.Done():
			return false, nil
		}
	}
}

// BrokersChanged tells those who wait that Config.Brokers has others to offer: one has started or stopped, or its state
// was replaced.
func (c *Control) BrokersChanged() { c.events.tell() }
