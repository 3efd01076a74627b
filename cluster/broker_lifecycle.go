package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// lifecycleDeps holds the node functions that brokerLifecycle depends on.
type lifecycleDeps struct {
	// register registers the broker. reregister is true if this process has registered before.
	register func(ctx context.Context, reregister bool) (epoch int64, err error)
	// heartbeat sends a heartbeat to the active controller, which may be this node. ctx has a deadline.
	heartbeat func(ctx context.Context, h quorum.Heartbeat) (quorum.HeartbeatResponse, error)
	// controllerMoves returns a channel that is closed when another node becomes the controller.
	controllerMoves func() <-chan struct{}
	// leaseChanged is called when the broker acquires or loses its lease. It must return quickly.
	leaseChanged func(held bool)
}

// brokerLifecycle drives the quorum.Lifecycle state machine, which is in the field core. One goroutine executes the
// state machine's steps, and starts another goroutine for each request to the controller. Only a few requests are in
// flight at a time, because a heartbeat times out after half the session timeout.
type brokerLifecycle struct {
	deps  lifecycleDeps
	log   *slog.Logger
	start time.Time // the origin of the times that now returns

	// mu guards core, changed and loggedState.
	mu   sync.Mutex
	core *quorum.Lifecycle
	// changed is closed and replaced when the state changes.
	changed chan struct{}
	// loggedState is the most recently logged state.
	loggedState quorum.BrokerState
	// loggedError is the most recently logged registration error.
	loggedError string

	// wake signals the run goroutine to request the state machine's next step immediately.
	wake     chan struct{}
	leaseEnd atomic.Int64 // when the lease expires, in milliseconds since start; 0 means no lease
	// firstLease is closed when the broker gets its first lease, which also sets hadLease. Only the run goroutine does so.
	firstLease chan struct{}
	hadLease   bool
	requests   sync.WaitGroup
}

func newBrokerLifecycle(nodeID int32, heartbeatMillis, sessionMillis int64, deps lifecycleDeps,
	log *slog.Logger) *brokerLifecycle {
	return &brokerLifecycle{
		deps:       deps,
		log:        log,
		start:      time.Now(),
		core:       quorum.NewLifecycle(nodeID, heartbeatMillis, sessionMillis),
		changed:    make(chan struct{}),
		wake:       make(chan struct{}, 1),
		firstLease: make(chan struct{}),
	}
}

// now returns the milliseconds since start. It adds one, because 0 is reserved for "not set".
func (b *brokerLifecycle) now() int64 { return time.Since(b.start).Milliseconds() + 1 }

// update calls fn to pass an event to the state machine. It then wakes the run goroutine, which acts on the event.
func (b *brokerLifecycle) update(fn func(now int64, core *quorum.Lifecycle)) {
	b.mu.Lock()
	fn(b.now(), b.core)
	b.mu.Unlock()
	wake.Signal(b.wake)
}

// run keeps the broker registered and sends heartbeats until ctx is done, or until the cluster rejects the broker
// permanently.
func (b *brokerLifecycle) run(ctx context.Context) error {
	defer b.requests.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()

	var controllerMoved <-chan struct{}
	for {
		// Subscribe before sending, so that a change of the controller during a request isn't missed.
		if controllerMoved == nil {
			controllerMoved = b.deps.controllerMoves()
		}
		wakeAt, err := b.step(ctx)
		if err != nil {
			return fmt.Errorf("cannot register broker with the controller: %w", err)
		}

		timer.Reset(time.Duration(max(wakeAt-b.now(), 1)) * time.Millisecond)
		select {
		case <-ctx.Done():
			return nil
		case <-b.wake:
		case <-timer.C:
		case <-controllerMoved:
			controllerMoved = nil
			b.update(func(now int64, core *quorum.Lifecycle) { core.ControllerMoved(now) })
		}
	}
}

// step publishes the state machine's state, and starts the requests that are due. It returns when to call it again at
// the latest, or the error with which the registration has failed permanently.
func (b *brokerLifecycle) step(ctx context.Context) (wakeAt int64, err error) {
	b.mu.Lock()
	next := b.core.Next(b.now())
	state, leaseEnd, err := b.core.State(), b.core.LeaseEnd(), b.core.Err()
	if state != b.loggedState || err != nil {
		b.log.Info("broker state changed", "state", state.String(), "epoch", b.core.Epoch())
		b.loggedState = state
		close(b.changed)
		b.changed = make(chan struct{})
	}
	b.mu.Unlock()

	b.publishLease(leaseEnd, state)
	if err != nil {
		return 0, err
	}

	if next.Register {
		b.requests.Go(func() { b.register(ctx, next.Again) })
	}
	if next.Heartbeat != nil {
		b.requests.Go(func() { b.sendHeartbeat(ctx, *next.Heartbeat, next.Sent, next.TimeoutMillis) })
	}
	return next.WakeAt, nil
}

// publishLease makes mayLead use a lease's end, which is 0 if there is no lease. It then notifies the node if the
// broker has lost its lease, or acquired one.
func (b *brokerLifecycle) publishLease(end int64, state quorum.BrokerState) {
	previousEnd := b.leaseEnd.Swap(end)
	lost := previousEnd != 0 && end == 0
	// acquired is also true if the old lease expired just before this renewal and the run goroutine didn't notice.
	// Requests may have been rejected in that gap, so the renewal is reported as a new lease.
	acquired := end > previousEnd && previousEnd <= b.now()

	if lost && state == quorum.BrokerUnfenced {
		b.log.Warn("broker lease expired; rejecting client requests until the controller responds to a heartbeat")
	}
	if lost || acquired {
		b.deps.leaseChanged(acquired)
	}
	if acquired && !b.hadLease {
		b.hadLease = true
		close(b.firstLease)
	}
}

func (b *brokerLifecycle) register(ctx context.Context, reregister bool) {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	epoch, err := b.deps.register(ctx, reregister)
	if err != nil && ctx.Err() == nil && err.Error() != b.loggedError {
		b.loggedError = err.Error() // no lock needed: registrations don't overlap
		b.log.Warn("cannot register broker; retrying", "error", err)
	}
	b.update(func(now int64, core *quorum.Lifecycle) { core.Registered(now, epoch, err) })
}

// registerTimeout is how long one registration may take.
const registerTimeout = 5 * time.Second

func (b *brokerLifecycle) sendHeartbeat(ctx context.Context, h quorum.Heartbeat, sent, timeoutMillis int64) {
	ctx, cancel := context.WithTimeout(ctx, replica.SaturatedMillis(timeoutMillis))
	defer cancel()
	response, err := b.deps.heartbeat(ctx, h)
	b.update(func(now int64, core *quorum.Lifecycle) {
		if err != nil {
			core.Failed(now, sent)
		} else {
			core.OnHeartbeatResponse(now, sent, h.BrokerEpoch, response)
		}
	})
}

// mayLead reports whether the broker currently has a lease: the controller's promise not to fence it for missed
// heartbeats until a certain time. It is as cheap as reading the clock.
func (b *brokerLifecycle) mayLead() bool { return b.now() < b.leaseEnd.Load() }

// await waits until the broker has reached the given state (want) or a later one.
func (b *brokerLifecycle) await(ctx context.Context, want quorum.BrokerState) error {
	for {
		b.mu.Lock()
		state, err, changed := b.core.State(), b.core.Err(), b.changed
		b.mu.Unlock()
		switch {
		case err != nil:
			return fmt.Errorf("cannot register broker with the controller: %w", err)
		case state >= want:
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// SetReady reports to the controller that this broker is ready to serve clients, so that the controller can unfence it.
// AwaitUnfenced also does this.
func (n *Node) SetReady() {
	if n.lifecycle != nil {
		n.lifecycle.update(func(now int64, core *quorum.Lifecycle) { core.SetReady(now) })
	}
}

// AwaitUnfenced reports to the controller that this broker is ready to serve clients, and waits until this node's
// metadata shows the broker as unfenced and the broker has a lease. From then on the broker is advertised to clients,
// and may lead. A standalone node is always unfenced. On failure, AwaitUnfenced returns ctx's error, or the reason why
// the cluster rejected this broker.
func (n *Node) AwaitUnfenced(ctx context.Context) error {
	if n.lifecycle != nil {
		n.SetReady()
		if err := n.lifecycle.await(ctx, quorum.BrokerUnfenced); err != nil {
			return err
		}
		// The lease comes with a later heartbeat response. Until then, the broker would reject all records.
		if err := n.awaitClosed(ctx, n.lifecycle.firstLease); err != nil {
			return err
		}
	}
	return n.awaitClosed(ctx, n.tasksStarted)
}

// awaitClosed waits until a channel is closed. It returns an error if the node stops or ctx is done first.
func (n *Node) awaitClosed(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-n.stopped:
		return replica.ErrShuttingDown
	case <-ctx.Done():
		return ctx.Err()
	}
}

// mayLead reports whether this broker may serve the partitions that its metadata says it leads. In a cluster, this
// requires a lease.
func (n *Node) mayLead() bool { return n.lifecycle == nil || n.lifecycle.mayLead() }

// newIncarnation returns the incarnation ID with which this process registers.
func (n *Node) newIncarnation() metadata.IncarnationID {
	if id := n.cfg.Succession.Incarnation; id != (metadata.IncarnationID{}) {
		return id
	}
	if n.cfg.Instance != 0 {
		return quorum.IncarnationOf(n.cfg.Instance)
	}
	return metadata.IncarnationID(metadata.RandomUUIDs(n.cfg.Random)())
}

// newLifecycle returns the broker's lifecycle; nil for a standalone node or a dedicated controller.
func (n *Node) newLifecycle() *brokerLifecycle {
	if n.cfg.Transport == nil || n.controllerOnly {
		return nil
	}
	incarnation := n.newIncarnation()
	n.setUpLogReports(incarnation)

	deps := lifecycleDeps{
		register: func(ctx context.Context, reregister bool) (int64, error) {
			return n.register(ctx, incarnation, reregister)
		},
		heartbeat: func(ctx context.Context, h quorum.Heartbeat) (quorum.HeartbeatResponse, error) {
			h.DelaysLeadership = n.LeadershipDelay() > 0
			return n.heartbeat(ctx, h)
		},
		controllerMoves: n.leaderChanged.Wait,
		leaseChanged:    n.leaseChanged,
	}
	lifecycle := newBrokerLifecycle(n.cfg.NodeID, quorum.HeartbeatMillis(n.cfg.Static), quorum.SessionMillis(n.cfg.Static),
		deps, n.log)
	lifecycle.core.SetVotePolicy(n.cfg.VotePolicy)
	return lifecycle
}

// runLifecycle starts the broker's lifecycle, which runs until ctx is done. If the cluster rejects this broker
// permanently, the node stops.
func (n *Node) runLifecycle(ctx context.Context, fatal chan<- error) {
	n.Subscribe(n.updateLifecycle)
	n.background.Go(func() {
		if err := n.lifecycle.run(ctx); err != nil {
			fail(fatal, err)
		}
	})
}

// updateLifecycle passes a metadata change that this node has applied to the broker's lifecycle.
func (n *Node) updateLifecycle(_ metadata.Delta, img *metadata.Image) {
	otherEpochs := map[int32]int64{}
	anyDraining := false
	for _, b := range img.Brokers() {
		if b.Active() && b.ID != n.cfg.NodeID {
			otherEpochs[b.ID] = b.Epoch
		}
		if b.Draining && !b.Fenced {
			anyDraining = true
		}
	}

	n.lifecycle.update(func(now int64, core *quorum.Lifecycle) {
		core.SetOtherBrokers(otherEpochs)
		core.MetadataApplied(now, img.Index, img.Broker(n.cfg.NodeID))
		if anyDraining { // that broker may stop once all others have reported applying its loss of leadership
			core.OnReportRequested(now)
		}
	})
}

// leaseChanged fails waiting requests with ErrNotLeader when this node loses its lease, so that clients look for the
// new leader. When the node acquires a lease, leaseChanged calls the OnServing callbacks.
func (n *Node) leaseChanged(held bool) {
	if held {
		n.notifyServing()
		return
	}
	n.Partitions(func(p *replica.Partition) bool {
		p.LeaseEnded()
		return true
	})
	if fn := n.leaseEnded.Load(); fn != nil {
		n.background.Go(*fn)
	}
}

// OnLeaseEnd registers fn to be called, on a separate goroutine, whenever the node loses its lease. It replaces any
// earlier callback.
func (n *Node) OnLeaseEnd(fn func()) { n.leaseEnded.Store(&fn) }
