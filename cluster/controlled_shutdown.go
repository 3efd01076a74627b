package cluster

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/quorum"
)

// Drain performs a controlled shutdown: it asks the controller to move partition leadership to other brokers, and waits
// until all brokers have applied that change. It waits for at most 8 s, or 3 s if no controller responds. The node
// keeps serving requests meanwhile. Drain also notifies the other brokers, so that none of them waits for a leadership
// transfer when the whole cluster is shutting down.
//
// Drain does nothing on a standalone node, or if controlled.shutdown.enable is false. On a dedicated controller, it
// only transfers the active controller role.
func (n *Node) Drain(ctx context.Context) error {
	if n.controllerOnly {
		return n.stepDown(ctx)
	}
	if n.lifecycle == nil || !n.cfg.Static.Bool("controlled.shutdown.enable") {
		return nil
	}

	n.lifecycle.update(func(now int64, core *quorum.Lifecycle) { core.Stop(now) })
	notifying, cancel := context.WithCancel(ctx)
	defer cancel()
	var calls sync.WaitGroup
	for _, other := range n.Image().Brokers() {
		// Also notify brokers that are already stopping. They receive no more metadata updates, so if this broker was still
		// running when they sent their own notification, they have no other way to learn that it is stopping too.
		if other.ID != n.cfg.NodeID {
			calls.Go(func() { n.notifyStopping(notifying, other.ID) })
		}
	}

	err := n.lifecycle.await(ctx, quorum.BrokerMayStop)
	// Let the notifications finish. Otherwise a broker that is stopping at the same time would wait for this one.
	defer time.AfterFunc(stopNoticeTimeout, cancel).Stop()
	calls.Wait()
	return err
}

// MayHandOverVote reports whether Drain may have a vote to move, even if the broker's startup isn't complete.
func (n *Node) MayHandOverVote() bool {
	select {
	case <-n.registered:
		return n.cfg.VotePolicy != quorum.VotesStay
	default:
		return false
	}
}

// stopNoticeTimeout is how long a stopping broker keeps trying to notify unresponsive brokers.
const stopNoticeTimeout = 200 * time.Millisecond

// stoppingBroker announces that a broker is shutting down. An epoch of -1 means that the broker is not shutting down.
type stoppingBroker struct {
	BrokerID    int32
	BrokerEpoch int64
}

// stoppingAnnouncement returns this broker's shutdown announcement.
func (n *Node) stoppingAnnouncement() stoppingBroker {
	s := stoppingBroker{BrokerID: n.cfg.NodeID, BrokerEpoch: -1}
	n.lifecycle.mu.Lock()
	defer n.lifecycle.mu.Unlock()
	if n.lifecycle.core.State() >= quorum.BrokerDraining {
		s.BrokerEpoch = n.lifecycle.core.Epoch()
	}
	return s
}

// AllBrokersStopping reports whether this broker and all others are about to stop.
func (n *Node) AllBrokersStopping() bool {
	if n.lifecycle == nil {
		return false
	}
	n.lifecycle.mu.Lock()
	defer n.lifecycle.mu.Unlock()
	return n.lifecycle.core.State() >= quorum.BrokerDraining && n.lifecycle.core.AllOthersStopping()
}

// recordStoppingBroker records that another broker is about to stop.
func (n *Node) recordStoppingBroker(other stoppingBroker) {
	n.lifecycle.update(func(_ int64, core *quorum.Lifecycle) { core.OnBrokerStopping(other.BrokerID, other.BrokerEpoch) })
}

// notifyStopping notifies another broker that this broker is shutting down, and records whether the other broker is
// stopping too. Errors are ignored: the broker may be down, or run a version that doesn't support the request.
func (n *Node) notifyStopping(ctx context.Context, other int32) {
	a, err := n.call(ctx, other, callStopping, n.stoppingAnnouncement())
	if err != nil {
		return
	}
	var response stoppingBroker
	if err := json.Unmarshal(a.Result, &response); err == nil {
		n.recordStoppingBroker(response)
	}
}
