package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// rejoinAfter is how often a node checks that it knows the leader of the metadata quorum. If it knows none, it sends a
// new join request.
const rejoinAfter = 2 * time.Second

// Join adds a node to the cluster, so that it replicates the metadata log. It can be called on any node, and retried.
// It returns ErrNodeIDTaken if the ID belongs to another node.
func (n *Node) Join(ctx context.Context, r JoinRequest) (JoinResponse, error) {
	return callController(ctx, n, callJoin, r, func(ctx context.Context) (JoinResponse, error) {
		return n.handleJoin(ctx, r)
	})
}

// handleJoin commits voter changes, one at a time, until the node is a member of the quorum.
func (n *Node) handleJoin(ctx context.Context, r JoinRequest) (response JoinResponse, err error) {
	for {
		var change *quorum.VoterChange
		joinStep := func(m *quorum.Member) { change, response, err = m.JoinStep(r) }
		if err := n.inLoop(ctx, joinStep); err != nil {
			return response, err
		}
		if err != nil || change == nil {
			return response, err
		}

		if old := n.latest.Load().Controller(change.Node); old != nil && old.Directory != r.Directory {
			// The new node takes over the ID of a dedicated controller. Register the new node under that ID now, so that the
			// other nodes accept its connections and reject those of the old controller.
			op := metadata.RegisterController{
				Controller: metadata.ControllerInfo{ID: old.ID, Directory: r.Directory, Internal: r.Internal},
				TakesOver:  true,
			}
			if err := n.decide(quorum.NewProposal(ctx, op)); err != nil {
				return response, err
			}
		}

		n.log.Info("node is joining the cluster", "node", change.Node, "address", r.Internal)
		if err := n.decide(quorum.NewChange(ctx, change)); err != nil {
			return response, err
		}
	}
}

// rejoin sends a new join request whenever this node knows no quorum leader, because the cluster may have removed the
// node while it was down or suspended. If the controller repeatedly responds that the node ID now belongs to another
// broker, this node stops.
func (n *Node) rejoin(ctx context.Context, fatal chan<- error) {
	ticker := time.NewTicker(rejoinAfter)
	defer ticker.Stop()
	var takenSince time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		var err error
		if q := n.Quorum(); q.LeaderID < 0 {
			var discovered []int32
			if n.cfg.Discovered != nil {
				discovered = n.cfg.Discovered()
			}
			err = n.requestJoin(ctx, q.JoinTargets(discovered))
		}

		switch {
		case err == nil:
			takenSince = time.Time{}
		case !errors.Is(err, ErrNodeIDTaken): // no voter gave a definitive response
		case takenSince.IsZero():
			takenSince = time.Now()
			n.log.Error("the cluster rejected this node", "error", err)
		case time.Since(takenSince) >= quorum.RegisterRejectedMillis*time.Millisecond:
			fail(fatal, fmt.Errorf("the cluster rejected this node: %w", err))
			return
		}
	}
}

// otherControllerWait is how long another controller is given to reach a node that has just started.
const otherControllerWait = 3 * time.Second

// awaitOtherController delays the start of an only voter if gossip shows nodes of its cluster that its metadata doesn't
// know. If it is a copy from before the cluster grew, their controller then stops it before it acknowledges records.
func (n *Node) awaitOtherController(ctx context.Context) {
	if n.cfg.Discovered == nil {
		return
	}
	discovered := n.cfg.Discovered() // first, because a node is a member before gossip says so
	q := n.Quorum()
	unknown := func(id int32) bool { return id != n.cfg.NodeID && !slices.Contains(q.Learners, id) }
	if slices.Equal(q.Voters, []int32{n.cfg.NodeID}) && slices.ContainsFunc(discovered, unknown) {
		wake.Sleep(ctx, otherControllerWait)
	}
}

// requestJoin sends a join request to each target in turn. ErrNodeIDTaken means that the ID belongs to another node.
func (n *Node) requestJoin(ctx context.Context, targets []int32) error {
	r := JoinRequest{NodeID: n.cfg.NodeID, Directory: n.cfg.Directory, Internal: n.cfg.Internal}
	if err := n.inLoop(ctx, func(m *quorum.Member) { r.Formation = m.Formation() }); err != nil {
		return err
	}
	err := quorum.ErrNotController
	for _, id := range targets {
		if id == n.cfg.NodeID {
			continue
		}
		if _, err = n.call(ctx, id, callJoin, r); err == nil || errors.Is(err, ErrNodeIDTaken) {
			return err
		}
	}
	return err
}
