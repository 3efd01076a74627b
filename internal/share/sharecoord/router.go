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
	// routeTimeoutMillis is how long a Router retries while the coordinator is unavailable.
	routeTimeoutMillis = 5_000
	// routeRetryMin is the initial retry backoff, which doubles with each retry.
	routeRetryMin = 20 * time.Millisecond
	// routeRetryMax is the maximum retry backoff.
	routeRetryMax = 320 * time.Millisecond
	// maxRouted is the maximum number of operations waiting for a coordinator.
	maxRouted = 100_000
	// Lanes is the number of request queues, called lanes, per remote broker. Each lane has at most one request in flight,
	// and each request covers one group. A group always uses the same lane, so its operations stay in order.
	Lanes = 256
)

// Cluster is the Router's interface to the cluster.
type Cluster interface {
	// Leader returns the broker that leads a partition of the state topic, or -1 if it has no leader. ok is false if
	// the topic doesn't exist.
	Leader(partition int32) (node int32, ok bool)
	// CreateTopic creates the state topic. It doesn't block, and calls done when the topic exists or can't be created.
	CreateTopic(done func())
	// DataLeader returns the broker that leads the topic partition of a share partition, or -1 if there is none.
	DataLeader(key Key) (node int32)
	// Reload makes this broker discard what it has in memory about a share partition.
	Reload(key Key)
}

// Router executes operations on any share partition, whichever broker coordinates it. The first operation creates the
// state topic.
//
// The Router retries during a coordinator failover. If it still has no success after routeTimeoutMillis, it returns the
// last error. Retrying a Write is safe even if the original request also arrives, possibly later. That is not true of
// Initialize and Delete, so they are not retried if their outcome is unknown.
//
// An Initialize completes once the leader of the topic partition has been told to reload the state. The leader keeps a
// group's state in memory while it has a share session, and the session of a removed member stays open. If the
// leader doesn't respond in time, the Initialize succeeds all the same: the state is stored, and a second Initialize
// could choose another start offset. That leader notices the new state when its next write is fenced.
type Router struct {
	nodeID  int32
	local   *Service
	cluster Cluster
	host    coord.Host

	waiting atomic.Int64
	remote  interbroker.Queue[*routedOp]
	retries coord.Alarms
}

// routedOp is an operation that the Router has accepted and not yet completed.
type routedOp struct {
	Operation
	done      func(Result)
	startedAt int64         // when it was first sent, on the clock of Host.RealMillis
	backoff   time.Duration // how long to wait before the next attempt
}

// NewRouter returns a Router for the broker nodeID. The second argument is that broker's own share coordinator. peers
// must reject requests that the remote broker doesn't support, because older kbroker versions have no share groups. A
// zero Host uses the system clock and real goroutines.
func NewRouter(nodeID int32, local *Service, cluster Cluster, peers interbroker.Requester, host coord.Host) *Router {
	r := &Router{nodeID: nodeID, local: local, cluster: cluster, host: host.OrDefault()}
	r.remote.Peers, r.remote.MaxWaiting = peers, maxRouted
	r.remote.Request, r.remote.OnResponse = buildRequest, r.handleRemoteResponse
	return r
}

// Do executes operations. Operations of the same group are executed in call order, unless one of them is retried.
func (r *Router) Do(ops []*Operation) {
	all := make([]*routedOp, len(ops))
	for i, op := range ops {
		x := &routedOp{Operation: *op, done: op.Done, startedAt: r.host.RealMillis(), backoff: routeRetryMin}
		x.Done = func(a Result) { r.handleResult(x, a) }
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

func (r *Router) finish(x *routedOp, a Result) {
	if x.Kind == reload {
		a = Result{}
	}
	r.waiting.Add(-1)
	x.done(a)
}

// sendOperations sends operations to their current destinations.
func (r *Router) sendOperations(all []*routedOp) {
	var local []*Operation
	remote := map[interbroker.Lane][]*routedOp{}
	var order []interbroker.Lane
	for _, x := range all {
		node, ok := r.destination(x)
		switch {
		case !ok:
			r.cluster.CreateTopic(func() { r.unavailable(x) })
		case x.Kind == reload && (node == r.nodeID || node < 0): // a future leader reads the new state anyway
			r.cluster.Reload(x.Key)
			r.finish(x, Result{})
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
		r.remote.Enqueue(lane, remote[lane]...)
	}
	if len(local) > 0 {
		r.local.Do(local)
	}
}

// destination returns the broker that executes an operation, or -1 if there is none. ok is false if the state topic
// doesn't exist.
func (r *Router) destination(x *routedOp) (node int32, ok bool) {
	if x.Kind == reload {
		return r.cluster.DataLeader(x.Key), true
	}
	return r.cluster.Leader(r.local.PartitionFor(x.Key))
}

func (r *Router) unavailable(x *routedOp) {
	r.handleResult(x, x.Kind.failed(kerr.CoordinatorNotAvailable.Code))
}

// handleResult completes an operation, or retries it later if the error is transient.
func (r *Router) handleResult(x *routedOp, a Result) {
	if x.Kind == Initialize && a.Code == 0 {
		x.Kind, x.startedAt, x.backoff = reload, r.host.RealMillis(), routeRetryMin
		r.sendOperations([]*routedOp{x})
		return
	}

	switch a.Code {
	case kerr.NotCoordinator.Code, kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code:
	default:
		r.finish(x, a)
		return
	}
	if r.host.RealMillis()+x.backoff.Milliseconds() >= x.startedAt+routeTimeoutMillis {
		r.finish(x, a)
		return
	}
	wait := x.backoff
	x.backoff = min(2*wait, routeRetryMax)
	r.retries.After(r.host, wait, func(closed bool) {
		if closed {
			r.finish(x, a)
			return
		}
		r.sendOperations([]*routedOp{x})
	})
}

// handleRemoteResponse completes the operations of a request to a remote coordinator.
func (r *Router) handleRemoteResponse(sent []*routedOp, resp kmsg.Response, err error) {
	// An older broker doesn't reload, whatever it responds.
	responded := err == nil || errors.Is(err, interbroker.ErrUnsupportedVersion)
	if sent[0].Kind == reload && responded {
		for _, x := range sent {
			r.finish(x, Result{})
		}
		return
	}

	if err == nil {
		results := resultsOf(resp)
		for _, x := range sent {
			a, ok := results[x.Key.partitionKey()]
			if !ok {
				a = x.Kind.failed(kerr.UnknownServerError.Code)
			}
			r.handleResult(x, a)
		}
		return
	}
	notSent := errors.Is(err, interbroker.ErrUnsupportedVersion) || errors.Is(err, interbroker.ErrBusy) ||
		errors.Is(err, interbroker.ErrQueueFull)
	for _, x := range sent {
		if !notSent && (x.Kind == Initialize || x.Kind == Delete) {
			r.finish(x, x.Kind.failed(kerr.CoordinatorNotAvailable.Code))
		} else {
			r.unavailable(x)
		}
	}
}

// Close completes the operations that are waiting for a retry. In-flight operations are completed by the coordinator,
// or when the inter-broker client is closed.
func (r *Router) Close() { r.retries.Close() }
