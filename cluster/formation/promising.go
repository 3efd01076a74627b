package formation

import "fmt"

// handleRequest handles another node's request. If that changes the persistent state, the caller must store the state
// before it sends the response.
func (c *core) handleRequest(now int64, r request) response {
	var a response
	switch p := r.Proposal; r.kind {
	case kindPromise:
		a = c.handlePromise(now, p)
	case kindCommit:
		a = c.handleCommit(p)
	case kindQuery:
		a = c.handleQuery(now, p, r.Release)
	default:
		a = response{Result: resultIdentity}
	}
	a.Directory = c.self()
	a.NodeID = c.cfg.nodeID
	if f := c.state.Formed; f != nil {
		a.NodeID, a.ClusterID = f.NodeID, f.ClusterID
	}
	c.step(now)
	return a
}

// handlePromise decides whether this node promises to support a proposal.
func (c *core) handlePromise(now int64, p *Proposal) response {
	if f := c.state.Formed; f != nil {
		return response{Result: resultFormed}
	}
	held := c.state.Promised
	if held != nil && held.Ballot == p.Ballot {
		if c.state.Released {
			return response{Result: resultNever, Seen: c.state.Seen}
		}
		c.lastHeardAt = now
		return response{Result: resultPromised}
	}
	if p.Ballot.compare(c.state.Seen) <= 0 {
		return response{Result: resultNever, Seen: c.state.Seen}
	}
	if reason := c.ineligibleReason(p); reason != "" {
		c.recordBallot(p.Ballot)
		return response{Result: resultIneligible, Seen: c.state.Seen, Reason: reason}
	}
	if held != nil {
		own := held.Ballot.Proposer == c.self() && !c.state.Decided
		if !own || p.Ballot.Proposer > c.self() {
			// Query the other proposer soon, to find out whether it has abandoned its proposal.
			c.nextRequestAt[held.Ballot.Proposer] = 0
			c.lastHeardAt = min(c.lastHeardAt, now-decisionTimeoutMillis)
			return response{Result: resultBusy, Held: held, Seen: c.state.Seen}
		}
		c.abandonProposal(now, "a broker with higher priority is also proposing a cluster")
	}
	c.promise(now, p)
	return response{Result: resultPromised}
}

// recordBallot remembers a ballot, so that this node never supports a proposal with that ballot or an earlier one.
func (c *core) recordBallot(b Ballot) {
	if c.state.Seen.compare(b) < 0 {
		c.state.Seen, c.out.store = b, true
	}
}

func (c *core) promise(now int64, p *Proposal) {
	c.state.Promised, c.state.Decided, c.state.Released = p, false, false
	c.state.Seen = later(c.state.Seen, p.Ballot)
	c.out.store = true
	c.resetProposalState()
	c.lastHeardAt, c.promisedAt = now, now
}

// dropPromise withdraws this node's promise.
func (c *core) dropPromise() {
	c.state.Promised, c.state.Decided, c.state.Released = nil, false, false
	c.out.store = true
	c.resetProposalState()
}

// ineligibleReason returns why this node can't be an initial voter as proposed, or "" if it can.
func (c *core) ineligibleReason(p *Proposal) string {
	f, ok := p.initialVoter(c.self())
	switch {
	case !ok:
		return "a different broker now has this address"
	case c.cfg.expect != len(p.InitialVoters):
		return fmt.Sprintf("it expects %d brokers to form a cluster, but the proposer expects %d", c.cfg.expect,
			len(p.InitialVoters))
	case c.cfg.clusterID != "" && c.cfg.clusterID != p.ClusterID:
		return fmt.Sprintf("its cluster ID is %s, but the proposer's is %s", c.cfg.clusterID, p.ClusterID)
	case c.cfg.nodeID >= 0 && c.cfg.nodeID != f.NodeID:
		return fmt.Sprintf("its node ID is %d, but the proposer assigns %d", c.cfg.nodeID, f.NodeID)
	}
	return ""
}

func (c *core) handleCommit(p *Proposal) response {
	switch held := c.state.Promised; {
	case c.state.Formed != nil && c.state.Formed.ClusterID == p.ClusterID:
		return response{Result: resultFormed}
	case c.state.Formed == nil && held != nil && held.Ballot == p.Ballot && !c.state.Released:
		c.form(held.formed(c.self()))
		return response{Result: resultFormed}
	}
	c.recordBallot(p.Ballot)
	return response{Result: resultNever, Seen: c.state.Seen}
}

func (c *core) handleQuery(now int64, p *Proposal, release bool) response {
	if f := c.state.Formed; f != nil && f.ClusterID == p.ClusterID {
		return response{Result: resultFormed}
	}
	held := c.state.Promised
	if c.state.Formed != nil {
		// This node may have promised to support the proposal and then joined another cluster. The other members may have
		// formed the proposed cluster without this node.
		return response{Result: resultNever, Seen: c.state.Seen}
	}
	if held == nil || held.Ballot != p.Ballot {
		c.recordBallot(p.Ballot)
		return response{Result: resultNoPromise, Seen: c.state.Seen}
	}
	if release && !c.state.Released && p.Ballot.Proposer != c.self() && now >= c.lastHeardAt+proposerLostMillis {
		c.state.Released, c.out.store = true, true
	}
	if c.state.Released {
		return response{Result: resultNever, Seen: c.state.Seen}
	}
	return response{Result: resultPromised}
}

// stepPromised performs the actions that are due while this node has an outstanding promise.
func (c *core) stepPromised(now int64) {
	p := c.state.Promised
	if p.Ballot.Proposer == c.self() && !c.state.Released {
		if c.state.Decided {
			c.sendDecision(now)
		} else {
			c.collectPromises(now)
		}
		return
	}
	c.awaitDecision(now)
}

// awaitDecision waits for the proposer's decision, and queries the proposer after a timeout.
func (c *core) awaitDecision(now int64) {
	p := c.state.Promised
	if c.state.Released {
		for _, other := range c.peers {
			if other.Formed && other.ClusterID == p.ClusterID {
				// This node has rejected the proposal, but the others may have formed the cluster anyway. Try to join it. That is
				// safe, because only a cluster with a working majority accepts a join request.
				c.join(now)
				return
			}
		}
		c.never[c.self()] = true
		if len(c.never) >= p.veto() {
			c.logf("abandoned the proposal for cluster %s: the proposer is unreachable", p.ClusterID)
			c.dropPromise()
			c.joinOrPropose(now)
			return
		}
	}
	if now < c.lastHeardAt+decisionTimeoutMillis {
		c.wake(c.lastHeardAt + decisionTimeoutMillis)
		return
	}
	gone := now >= c.lastHeardAt+proposerLostMillis
	if gone && !c.state.Released {
		c.state.Released, c.out.store = true, true
		c.logf("the broker that proposed cluster %s is unreachable; asking the others to abandon the proposal", p.ClusterID)
		c.awaitDecision(now)
		return
	}
	if !gone {
		c.wake(c.lastHeardAt + proposerLostMillis)
	}
	c.logWaiting(now, "waiting for the outcome of the proposal for cluster %s", p.ClusterID)
	for _, other := range c.otherInitialVoters(p) {
		if !c.never[other.Directory] {
			c.sendRequest(now, other, request{kind: kindQuery, Proposal: p, Release: gone})
		}
	}
}
