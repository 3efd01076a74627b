package formation

import (
	"fmt"
	"strconv"
)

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

// resume lets a node with data continue with its stored identity, unless another process has that identity, or all
// discovered nodes belong to another cluster.
func (c *core) resume(now int64) {
	own, foreign := false, peer{}
	for _, p := range c.peers {
		if !p.Formed || p.ClusterID == "" {
			continue
		}
		if p.ClusterID != c.state.Formed.ClusterID {
			if c.state.Formed.ClusterID != "" {
				foreign = p
			}
			continue
		}
		double := p.Directory == c.self() || p.NodeID == c.state.Formed.NodeID
		if double && !c.checked[p.Directory] && p.Internal != c.cfg.internal {
			// Query the other process directly: it may have stopped, which gossip detects only after a delay.
			c.sendRequest(now, p, request{kind: kindIdentify})
			return
		}
		own = own || !double
	}
	if !own && foreign.ClusterID != "" {
		if now < c.started+foreignMillis {
			c.wake(c.started + foreignMillis)
			return
		}
		c.reject(
			"the data belongs to cluster %s, but the broker at %s belongs to cluster %s. Use another data directory, or "+
				"join the cluster that the data belongs to",
			c.state.Formed.ClusterID, foreign.Internal, foreign.ClusterID)
		return
	}
	if own && c.ownSince == 0 {
		c.ownSince = now
	}
	if own && now < c.ownSince+duplicateWaitMillis {
		c.wake(c.ownSince + duplicateWaitMillis)
		return
	}
	if !own && !c.tried && now < c.started+foreignMillis {
		c.wake(c.started + foreignMillis)
		return
	}
	c.finish()
}

// onIdentifyResponse processes the response from a process that, according to gossip, has the same identity as this
// node.
func (c *core) onIdentifyResponse(s pendingRequest, a response, failed bool) {
	f := c.state.Formed
	c.checked[s.to.Directory] = true
	if failed || a.Result != resultIdentity || a.ClusterID != f.ClusterID || a.NodeID != f.NodeID {
		return
	}
	if a.Directory == c.self() {
		c.reject("node %d is already running at %s with a copy of this data. Run only one of them",
			f.NodeID, s.to.Internal)
		return
	}
	c.reject(
		"node %s of cluster %s is already running at %s with different data. Use an empty data directory, and either "+
			"choose another --node-id or omit the flag",
		strconv.Itoa(int(f.NodeID)), f.ClusterID, s.to.Internal)
}
