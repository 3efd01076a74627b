package formation

import "strconv"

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
