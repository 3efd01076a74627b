package sharecoord

import (
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// routeTimeoutMillis is how long a Router looks for a coordinator that can respond.
	routeTimeoutMillis = 5_000
	// routeRetryMin is the first wait before a coordinator is retried; each further wait is twice as long.
	routeRetryMin = 20 * time.Millisecond
	// routeRetryMax is the longest such wait.
	routeRetryMax = 320 * time.Millisecond
	// maxRouted is how many operations may wait for coordinators.
	maxRouted = 100_000
	// Lanes is how many requests to another broker may be in progress. A request is for one group, and a group always uses
	// the same lane, so its operations stay in order.
	Lanes = 256
)

// Cluster is what a Router needs to know of the cluster, and do in it.
type Cluster interface {
	// Leader returns the broker that leads a partition of the state topic, or -1 if it has no leader. ok is false if
	// the topic doesn't exist.
	Leader(partition int32) (node int32, ok bool)
	// CreateTopic creates the state topic. It doesn't block, and calls done when the topic exists or can't be created.
	CreateTopic(done func())
}

// Router executes operations on every share partition, whichever broker coordinates it. The first operation creates the
// state topic.
//
// While a coordinator moves, the Router retries. After some time it gives up and returns the last response. A Write
// that is repeated does no harm if the first one arrives, too, even late. An Initialize or Delete would, so these
// aren't repeated if it is unknown whether they arrived.
type Router struct {
	nodeID  int32
	local   *Service
	cluster Cluster
	host    coord.Host

	waiting atomic.Int64
	remote  interbroker.Queue[*routed]
	repeats coord.Alarms
}

// routed is an operation on its way.
type routed struct {
	Operation
	done  func(Answer)
	begun int64         // when it was first sent, in ms on the host's clock
	wait  time.Duration // how long to wait before the next attempt
}

// NewRouter returns a Router for a broker with its own coordinator. peers must refuse what another broker doesn't
// serve, as earlier versions don't serve share groups. The zero Host uses the process's own.
func NewRouter(nodeID int32, local *Service, cluster Cluster, peers interbroker.Requester, host coord.Host) *Router {
	r := &Router{nodeID: nodeID, local: local, cluster: cluster, host: host.OrProcess()}
	r.remote.Peers, r.remote.MaxWaiting = peers, maxRouted
	r.remote.Request, r.remote.Answered = request, r.handleRemoteResponse
	return r
}

// Do executes operations. Those of one group are executed in the order of the calls, unless one is repeated.
func (r *Router) Do(ops []*Operation) {
	all := make([]*routed, len(ops))
	for i, op := range ops {
		x := &routed{Operation: *op, done: op.Done, begun: r.host.RealMillis(), wait: routeRetryMin}
		x.Done = func(a Answer) { r.handleResult(x, a) }
		all[i] = x
	}
	if n := int64(len(ops)); r.waiting.Add(n)-n >= maxRouted {
		for _, x := range all {
			r.finish(x, x.Kind.failed(kerr.CoordinatorNotAvailable.Code))
		}
		return
	}
	r.sendOperations(all)
}

func (r *Router) finish(x *routed, a Answer) {
	r.waiting.Add(-1)
	x.done(a)
}

// sendOperations sends operations to their current coordinators.
func (r *Router) sendOperations(all []*routed) {
	var local []*Operation
	remote := map[interbroker.Lane][]*routed{}
	var order []interbroker.Lane
	for _, x := range all {
		node, ok := r.cluster.Leader(r.local.PartitionFor(x.Key))
		switch {
		case !ok:
			r.cluster.CreateTopic(func() { r.unavailable(x) })
		case node < 0:
			r.unavailable(x)
		case node == r.nodeID:
			local = append(local, &x.Operation)
		default:
			lane := interbroker.Lane{Node: node, Name: strconv.Itoa(int(uint32(coord.JavaHash(x.Key.Group)) % Lanes))}
			if remote[lane] == nil {
				order = append(order, lane)
			}
			remote[lane] = append(remote[lane], x)
		}
	}
	for _, lane := range order {
		r.remote.Ask(lane, remote[lane]...)
	}
	if len(local) > 0 {
		r.local.Do(local)
	}
}

func (r *Router) unavailable(x *routed) {
	r.handleResult(x, x.Kind.failed(kerr.CoordinatorNotAvailable.Code))
}

// handleResult completes an operation, or retries it later if the coordinator may soon respond differently.
func (r *Router) handleResult(x *routed, a Answer) {
	switch a.Code {
	case kerr.NotCoordinator.Code, kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code:
	default:
		r.finish(x, a)
		return
	}
	if r.host.RealMillis()+x.wait.Milliseconds() >= x.begun+routeTimeoutMillis {
		r.finish(x, a)
		return
	}
	wait := x.wait
	x.wait = min(2*wait, routeRetryMax)
	r.repeats.After(r.host, wait, func(closed bool) {
		if closed {
			r.finish(x, a)
			return
		}
		r.sendOperations([]*routed{x})
	})
}

// handleRemoteResponse passes another broker's response on.
func (r *Router) handleRemoteResponse(asked []*routed, resp kmsg.Response, err error) {
	if err == nil {
		answers := resultsOf(resp)
		for _, x := range asked {
			a, ok := answers[x.Key.row()]
			if !ok {
				a = x.Kind.failed(kerr.UnknownServerError.Code)
			}
			r.handleResult(x, a)
		}
		return
	}
	notSent := errors.Is(err, interbroker.ErrNotServed) || errors.Is(err, interbroker.ErrBusy) ||
		errors.Is(err, interbroker.ErrQueueFull)
	for _, x := range asked {
		if !notSent && (x.Kind == Initialize || x.Kind == Delete) {
			r.finish(x, x.Kind.failed(kerr.CoordinatorNotAvailable.Code))
		} else {
			r.unavailable(x)
		}
	}
}

// Close completes the operations that await a retry. Those in progress are completed by the coordinator, or when the
// client for other brokers is closed.
func (r *Router) Close() { r.repeats.Close() }
