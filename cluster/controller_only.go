package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// A dedicated controller (process.roles=controller) takes part in the metadata quorum and does nothing else: it has no
// partitions, no heartbeats and no lease. It still registers with the active controller, so that it remains a voter and
// other nodes know its address.

const (
	// controllerRegisterBackoff is the backoff after a failed registration.
	controllerRegisterBackoff = 500 * time.Millisecond
	// stepDownTime is the maximum time that a stopping controller waits for another voter to take over. stepDownRetry is
	// the timeout of each attempt, since the chosen voter may be stopping too.
	stepDownTime  = 2 * time.Second
	stepDownRetry = 200 * time.Millisecond
)

// keepRegistered keeps this controller registered until ctx is done. If the cluster rejects it permanently, the node
// stops.
func (n *Node) keepRegistered(ctx context.Context, fatal chan<- error) {
	self := metadata.ControllerInfo{ID: n.cfg.NodeID, Internal: n.cfg.Internal, Directory: n.cfg.Directory,
		Incarnation: n.newIncarnation(), ForbidsTopicDeletion: !n.cfg.Static.Bool("delete.topic.enable")}
	if n.cfg.Rack != nil {
		self.Rack = *n.cfg.Rack
	}

	var rejectedSince time.Time
	for registered := false; ; {
		err := n.AwaitImage(ctx, func(img *metadata.Image) bool {
			c := img.Controller(self.ID)
			return c == nil || c.Incarnation != self.Incarnation
		})
		if err != nil {
			return
		}

		registering, cancel := context.WithTimeout(ctx, registerTimeout)
		_, err = n.Do(registering, metadata.RegisterController{Controller: self})
		cancel()

		var apiErr *metadata.APIError
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			rejectedSince = time.Time{}
			if !registered {
				registered = true
				close(n.ready)
				n.background.Go(func() { n.announceTiering(ctx) })
			}
			continue
		case !errors.As(err, &apiErr): // no controller has responded, which is no reason to give up
			rejectedSince = time.Time{}
		case rejectedSince.IsZero():
			rejectedSince = time.Now()
			n.log.Warn("cannot register controller; retrying", "error", err)
		case time.Since(rejectedSince) >= quorum.RegisterRejectedMillis*time.Millisecond:
			fail(fatal, fmt.Errorf("the cluster rejected this controller: %w", err))
			return
		}
		wake.Sleep(ctx, controllerRegisterBackoff)
	}
}

// stepDown transfers the active controller role to another voter if this node is the active controller. It waits for
// the transfer, for at most stepDownTime. If no other voter can take over, it returns immediately.
func (n *Node) stepDown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stepDownTime)
	defer cancel()
	for {
		changed := n.leaderChanged.Wait()
		if n.Quorum().LeaderID != n.cfg.NodeID {
			return nil
		}

		var change *quorum.VoterChange
		if err := n.inLoop(ctx, func(m *quorum.Member) { change = m.Successor() }); err != nil || change == nil {
			return err
		}

		n.log.Info("transferring the active controller role", "node", change.Node)
		attempt, endAttempt := context.WithTimeout(ctx, stepDownRetry)
		_ = n.decide(quorum.NewChange(attempt, change)) // on failure, the next iteration retries
		select {
		case <-changed:
		case <-attempt.Done():
		}
		endAttempt()
	}
}

// ControllerOnly reports whether this node is a dedicated controller.
func (n *Node) ControllerOnly() bool { return n.controllerOnly }
