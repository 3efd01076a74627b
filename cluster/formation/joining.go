package formation

import "fmt"

// clusterMembers returns the nodes that belong to a cluster and can handle a join request.
func (c *core) clusterMembers() (members []peer) {
	for _, p := range c.peers {
		if p.Formed && p.ClusterID != "" && p.Directory != c.self() &&
			(c.cfg.clusterID == "" || p.ClusterID == c.cfg.clusterID) {
			members = append(members, p)
		}
	}
	return members
}

// splitCluster returns two of the members if they belong to different clusters with the same ID.
func splitCluster(members []peer) (a, b peer, split bool) {
	for _, m := range members {
		switch {
		case m.Formation == 0:
		case a.Formation == 0:
			a = m
		case m.Formation != a.Formation:
			return a, m, true
		}
	}
	return a, b, false
}

// join sends a join request to a cluster that is known from gossip. It returns false if there is none.
func (c *core) join(now int64) bool {
	members := c.clusterMembers()
	if len(members) == 0 {
		return false
	}
	for _, m := range members {
		if m.ClusterID != members[0].ClusterID {
			c.logWaiting(now, "found brokers of two clusters, %s at %s and %s at %s; choose one with CLUSTER_ID",
				members[0].ClusterID, members[0].Internal, m.ClusterID, m.Internal)
			return true
		}
	}
	if a, b, split := splitCluster(members); split {
		c.logWaiting(now, "nodes %d and %d belong to two different clusters with the ID %s; stop the nodes of the one "+
			"that is empty, or from before a restore", a.NodeID, b.NodeID, a.ClusterID)
		return true
	}
	for _, s := range c.open {
		if s.kind == kindJoin {
			return true
		}
	}
	if now < c.joinAt {
		c.wake(c.joinAt)
		return true
	}
	to := members[c.joinTurn%len(members)]
	c.nextRequestAt[to.Directory] = 0
	c.sendRequest(now, to, request{kind: kindJoin, ClusterID: to.ClusterID,
		Join: &joinRequest{NodeID: c.cfg.nodeID, Directory: c.self(), Internal: c.cfg.internal}})
	return true
}

func (c *core) onJoinResponse(now int64, s pendingRequest, a response, failed bool) {
	switch {
	case !failed && a.Result == resultJoined && a.Joined != nil && a.Joined.ClusterID != "" && a.Joined.NodeID >= 0 &&
		len(a.Joined.Voters) > 0 &&
		(c.cfg.clusterID == "" || c.cfg.clusterID == a.Joined.ClusterID) &&
		(c.cfg.nodeID < 0 || c.cfg.nodeID == a.Joined.NodeID):
		c.form(a.Joined)
		return
	case !failed && a.Result == resultRejected && c.rejectedSince == 0:
		// Don't give up at the first rejection. The node that had this ID may have just stopped, and the cluster may not know
		// that yet.
		c.rejectedSince = now
	case !failed && a.Result == resultRejected && now >= c.rejectedSince+rejectedRetryMillis:
		c.reject("cluster %s rejected this broker: %s", s.to.ClusterID, a.Reason)
		return
	}
	reason := a.Reason
	if failed {
		reason = "no response"
	}
	c.logThrottled(now, "joining "+s.to.ClusterID,
		fmt.Sprintf("the broker at %s has not accepted the join request for cluster %s: %s",
			s.to.Internal, s.to.ClusterID, reason))
	c.joinTurn++
	c.joinAt, c.joinBackoff = now+c.joinBackoff, min(2*c.joinBackoff, maxJoinMillis)
}
