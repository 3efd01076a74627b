package formation

import "fmt"

// join makes this node join a cluster that is known from gossip. It returns false if there is none. Otherwise the node
// must not bootstrap a cluster, even if it can't send a join request now.
func (c *core) join(now int64) (clusterExists bool) {
	members := c.clusterMembers()
	if len(members) == 0 {
		return false
	}
	if conflict := describeConflict(members); conflict != "" {
		c.logWaiting(now, "%s", conflict)
		return true
	}
	c.sendJoin(now, members)
	return true
}

// clusterMembers returns the other nodes that belong to a cluster that this node may join.
func (c *core) clusterMembers() (members []peer) {
	for _, p := range c.peers {
		if p.Directory != c.self() && p.inCluster() && c.cfg.allowsClusterID(p.ClusterID) {
			members = append(members, p)
		}
	}
	return members
}

// describeConflict returns a message for the operator if the members belong to more than one cluster, and "" otherwise.
func describeConflict(members []peer) string {
	first := members[0]
	for _, m := range members {
		if m.ClusterID != first.ClusterID {
			return fmt.Sprintf("found brokers of two clusters, %s at %s and %s at %s; choose one with CLUSTER_ID",
				first.ClusterID, first.Internal, m.ClusterID, m.Internal)
		}
	}
	if a, b, split := splitCluster(members); split {
		return fmt.Sprintf("nodes %d and %d belong to two different clusters with the ID %s; stop the nodes of the one "+
			"that is empty, or from before a restore", a.NodeID, b.NodeID, a.ClusterID)
	}
	return ""
}

// splitCluster returns two of the members if they belong to different clusters with the same ID.
func splitCluster(members []peer) (a, b peer, split bool) {
	var first peer // the first member that knows how its cluster was formed
	for _, m := range members {
		switch {
		case m.Formation == 0:
			continue
		case first.Formation == 0:
			first = m
		case m.Formation != first.Formation:
			return first, m, true
		}
	}
	return peer{}, peer{}, false
}

// sendJoin sends a join request to the member whose turn it is, unless one is in flight or the backoff hasn't elapsed.
// That member forwards the request to the controller (Formation.handleJoin).
func (c *core) sendJoin(now int64, members []peer) {
	for _, sent := range c.inFlight {
		if sent.kind == kindJoin {
			return
		}
	}
	if now < c.joinAt {
		c.wake(c.joinAt)
		return
	}

	to := members[c.joinTurn%len(members)]
	c.nextRequestAt[to.Directory] = 0 // the join backoff applies instead of retryMillis
	c.sendRequest(now, to, request{
		kind:      kindJoin,
		ClusterID: to.ClusterID,
		Join:      &joinRequest{NodeID: c.cfg.nodeID, Directory: c.self(), Internal: c.cfg.internal},
	})
}

// onJoinResponse ends formation if the cluster has accepted this node, or has kept rejecting it. Otherwise it schedules
// the next join request.
func (c *core) onJoinResponse(now int64, sent pendingRequest, resp response, failed bool) {
	if failed {
		c.retryJoin(now, sent.to, "no response")
		return
	}
	if resp.Result == resultJoined && c.canAdopt(resp.Joined) {
		c.form(resp.Joined)
		return
	}

	if resp.Result == resultRejected {
		// Don't give up at the first rejection. The node that had this ID may have just stopped, and the cluster may not know
		// that yet.
		if c.rejectedSince == 0 {
			c.rejectedSince = now
		}
		if now >= c.rejectedSince+rejectedRetryMillis {
			c.reject("cluster %s rejected this broker: %s", sent.to.ClusterID, resp.Reason)
			return
		}
	}
	c.retryJoin(now, sent.to, resp.Reason)
}

// canAdopt reports whether the identity in a join response is complete, and agrees with this node's configuration.
func (c *core) canAdopt(joined *Formed) bool {
	if joined == nil {
		return false
	}
	complete := joined.ClusterID != "" && joined.NodeID >= 0 && len(joined.Voters) > 0
	return complete && c.cfg.allowsClusterID(joined.ClusterID) && c.cfg.allowsNodeID(joined.NodeID)
}

// retryJoin logs why a member hasn't accepted the join request, and schedules a request to the next member.
func (c *core) retryJoin(now int64, member peer, reason string) {
	c.logThrottled(now, "joining "+member.ClusterID,
		fmt.Sprintf("the broker at %s has not accepted the join request for cluster %s: %s",
			member.Internal, member.ClusterID, reason))

	c.joinTurn++
	c.joinAt = now + c.joinBackoff
	c.joinBackoff = min(2*c.joinBackoff, maxJoinMillis)
}
