package formation

// resume lets a node with data continue with its stored identity, unless another process has that identity, or all
// discovered nodes belong to another cluster.
func (c *core) resume(now int64) {
	stored := c.state.Formed
	foundOwn := false // another node of this node's cluster is running
	var foreign *peer // a node of another cluster
	for _, p := range c.peers {
		if !p.inCluster() {
			continue
		}
		if p.ClusterID != stored.ClusterID {
			if stored.ClusterID != "" { // otherwise only the metadata log has the ID, so p may be of the same cluster
				foreign = &p
			}
			continue
		}

		isDuplicate := p.Directory == c.self() || p.NodeID == stored.NodeID
		if !isDuplicate {
			foundOwn = true
			continue
		}
		// Query the other process directly: it may have stopped, which gossip detects only after a delay. A query to this
		// node's own address would only reach this node.
		if !c.checked[p.Directory] && p.Internal != c.cfg.internal {
			c.sendRequest(now, p, request{kind: kindIdentify})
			return
		}
	}

	if foundOwn {
		c.resumeInOwnCluster(now)
		return
	}

	// Keep looking for a while if the search isn't complete, or if it has found only another cluster.
	searchEndsAt := c.started + foreignMillis
	keepLooking := foreign != nil || !c.seedsTried
	switch {
	case keepLooking && now < searchEndsAt:
		c.wake(searchEndsAt)
	case foreign != nil:
		c.reject("the data belongs to cluster %s, but the broker at %s belongs to cluster %s. Use another data directory, "+
			"or join the cluster that the data belongs to", stored.ClusterID, foreign.Internal, foreign.ClusterID)
	default:
		c.finish()
	}
}

// resumeInOwnCluster finishes duplicateWaitMillis after the node has discovered its own cluster.
func (c *core) resumeInOwnCluster(now int64) {
	if c.ownSince == 0 {
		c.ownSince = now
	}
	if finishAt := c.ownSince + duplicateWaitMillis; now < finishAt {
		c.wake(finishAt)
		return
	}
	c.finish()
}

// onIdentifyResponse processes the response from a process that, according to gossip, has the same identity as this
// node. If the process confirms that, this node must not start.
func (c *core) onIdentifyResponse(sent pendingRequest, resp response, failed bool) {
	c.checked[sent.to.Directory] = true
	if failed || resp.Result != resultIdentity {
		return
	}
	stored := c.state.Formed
	if resp.ClusterID != stored.ClusterID || resp.NodeID != stored.NodeID {
		return
	}

	if resp.Directory == c.self() {
		c.reject("node %d is already running at %s with a copy of this data. Run only one of them",
			stored.NodeID, sent.to.Internal)
		return
	}
	c.reject("node %d of cluster %s is already running at %s with different data. If it belongs to another "+
		"deployment with this cluster ID, keep the data, and remove that deployment's addresses from --join. Otherwise "+
		"use an empty data directory, and either choose another --node-id or omit the flag",
		stored.NodeID, stored.ClusterID, sent.to.Internal)
}
