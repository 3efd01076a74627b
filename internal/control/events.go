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

// events wakes waiting calls whenever a condition that they can wait for may have changed. Brokers are watched only
// while a call is waiting.
type events struct {
	// waiters is a copy-on-write list of the waiting calls. It is nil if there are none.
	waiters atomic.Pointer[[]*waiter]

	mu sync.Mutex // guards the fields below and updates of waiters; wakeAll doesn't take it
	// nodes holds the brokers that were passed to the last call of watchBrokers.
	nodes map[*cluster.Node]*watched
}

// watched is a broker whose changes are being watched.
type watched struct {
	// groups holds the functions that cancel the watches on the broker's groups. It is nil while no call is waiting.
	groups []func()
}

// waiter is one waiting call. Each waiter watches the partitions that its conditions depend on.
type waiter struct {
	woken      chan struct{} // buffers one signal
	partitions map[*replica.Partition]struct{}
	counts     map[*replica.Partition]*recordCount
	// others holds the cancel functions of the waiter's other subscriptions.
	others map[string]func()
	// offsetsRead lists the groups whose committed offsets the current evaluation depends on.
	offsetsRead []coordinatedGroup
}

type coordinatedGroup struct {
	group       string
	coordinator Broker
}

// subscribe subscribes the waiter to the event source named what, unless it is already subscribed to that source. watch
// creates the subscription and returns its cancel function.
func (w *waiter) subscribe(what string, watch func() (stop func())) {
	if w.others[what] == nil {
		w.others[what] = watch()
	}
}

// wakeAll wakes all waiters. It doesn't block, and may be called with locks held.
func (e *events) wakeAll() {
	if all := e.waiters.Load(); all != nil {
		for _, w := range *all {
			wake.Signal(w.woken)
		}
	}
}

// Wake implements replica.Watcher.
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
		n.unwatch()
	}
}

func (n *watched) unwatch() {
	for _, stop := range n.groups {
		stop()
	}
	n.groups = nil
}

// watchBrokers subscribes to the events of these brokers, and unsubscribes from all others. It must be called only
// while there are waiters.
func (e *events) watchBrokers(brokers []Broker) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for node, n := range e.nodes {
		if !slices.ContainsFunc(brokers, func(b Broker) bool { return b.Node() == node }) {
			n.unwatch()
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
			// This subscription is never canceled, because it costs almost nothing.
			b.Node().Subscribe(func(metadata.Delta, *metadata.Image) { e.wakeAll() })
			b.Node().OnServing(e.wakeAll)
		}
		if n.groups == nil {
			n.groups = []func(){
				b.Groups().Runtime().Watch(func(bool) { e.wakeAll() }),
				// Also watch the share coordinator, because the lag of share groups depends on its state.
				b.ShareStates().Runtime().Watch(func(wrote bool) {
					if wrote {
						e.wakeAll()
					}
				}),
				b.Transactions().Runtime().Watch(func(bool) { e.wakeAll() }),
			}
		}
	}
}

// await evaluates the holds function immediately and again after each change, until the function returns true or an
// error, or ctx is done. It reports whether the function returned true.
func (c *Control) await(ctx context.Context, holds func(w *waiter, brokers []Broker) (bool, error)) (bool, error) {
	w := c.events.join()
	defer c.events.leave(w)
	for {
		brokers := c.cfg.Brokers()
		c.events.watchBrokers(brokers)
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

// BrokersChanged notifies waiters that Config.Brokers has changed: a broker has started or stopped, or a reset or
// restore has replaced its data.
func (c *Control) BrokersChanged() { c.events.wakeAll() }
