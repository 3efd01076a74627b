package formation

import (
	"fmt"
	"slices"
)

// handleRequest handles another node's request, other than a join request. If that changes the persistent state, the
// caller must store the state before it sends the response.
func (c *core) handleRequest(now int64, r request) response {
	var resp response
	switch r.kind {
	case kindPromise:
		resp = c.handlePromise(now, r.Proposal)
	case kindCommit:
		resp = c.handleCommit(r.Proposal)
	case kindQuery:
		resp = c.handleQuery(now, r.Proposal, r.Release)
	default:
		resp = response{Result: resultIdentity}
	}

	// Every response has this node's identity, because the sender may have expected another node at this address.
	resp.Directory = c.self()
	resp.NodeID = c.cfg.nodeID
	if formed := c.state.Formed; formed != nil {
		resp.NodeID, resp.ClusterID = formed.NodeID, formed.ClusterID
	}

	c.step(now)
	return resp
}

// handlePromise decides whether this node promises to support a proposal.
func (c *core) handlePromise(now int64, p *Proposal) response {
	if c.state.Formed != nil {
		return response{Result: resultFormed}
	}
	if c.state.hasPromised(p.Ballot) { // the request is a retry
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

	// A node has one promise at a time. It can give up only its own undecided proposal, and does so for a proposer with a
	// lower directory ID.
	if held := c.state.Promised; held != nil {
		mayAbandon := held.Ballot.Proposer == c.self() && !c.state.Decided
		hasPriority := p.Ballot.Proposer <= c.self()
		if !mayAbandon || !hasPriority {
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
		c.state.Seen = b
		c.out.store = true
	}
}

// promise makes this node support a proposal, which may be its own.
func (c *core) promise(now int64, p *Proposal) {
	c.state.setPromise(p)
	c.state.Seen = later(c.state.Seen, p.Ballot)
	c.out.store = true

	c.resetProposalState()
	c.lastHeardAt, c.promisedAt = now, now
}

// dropPromise withdraws this node's promise.
func (c *core) dropPromise() {
	c.state.setPromise(nil)
	c.out.store = true
	c.resetProposalState()
}

// release permanently rejects the proposal that this node has promised to support. The node keeps its promise, and so
// supports no other proposal, until it knows that this one can't form a cluster.
func (c *core) release() {
	c.state.Released = true
	c.out.store = true
}

// proposerIsLost reports whether the proposer has been unreachable for long enough to release its proposal.
func (c *core) proposerIsLost(now int64) bool { return now >= c.lastHeardAt+proposerLostMillis }

// ineligibleReason returns why this node can't be an initial voter as proposed, or "" if it can.
func (c *core) ineligibleReason(p *Proposal) string {
	voter, isVoter := p.initialVoter(c.self())
	switch {
	case !isVoter:
		return "a different broker now has this address"
	case c.cfg.expect != len(p.InitialVoters):
		return fmt.Sprintf("it expects %d brokers to form a cluster, but the proposer expects %d", c.cfg.expect,
			len(p.InitialVoters))
	case !c.cfg.allowsClusterID(p.ClusterID):
		return fmt.Sprintf("its cluster ID is %s, but the proposer's is %s", c.cfg.clusterID, p.ClusterID)
	case !c.cfg.allowsNodeID(voter.NodeID):
		return fmt.Sprintf("its node ID is %d, but the proposer assigns %d", c.cfg.nodeID, voter.NodeID)
	}
	return ""
}

// handleCommit accepts the proposer's decision, provided that this node still supports the proposal.
func (c *core) handleCommit(p *Proposal) response {
	formed := c.state.Formed
	if formed != nil && formed.ClusterID == p.ClusterID { // this node already has the decision
		return response{Result: resultFormed}
	}
	if formed == nil && c.state.hasPromised(p.Ballot) && !c.state.Released {
		c.form(c.state.Promised.formed(c.self()))
		return response{Result: resultFormed}
	}
	c.recordBallot(p.Ballot)
	return response{Result: resultNever, Seen: c.state.Seen}
}

// handleQuery reports this node's state for a proposal to a member that is waiting for the decision. release is set if
// that member has lost the proposer.
func (c *core) handleQuery(now int64, p *Proposal, release bool) response {
	if formed := c.state.Formed; formed != nil {
		if formed.ClusterID == p.ClusterID {
			return response{Result: resultFormed}
		}
		// This node may have promised to support the proposal and then joined another cluster. The other members may have
		// formed the proposed cluster without this node.
		return response{Result: resultNever, Seen: c.state.Seen}
	}
	if !c.state.hasPromised(p.Ballot) {
		c.recordBallot(p.Ballot) // so that a delayed promise request can't make this response untrue
		return response{Result: resultNoPromise, Seen: c.state.Seen}
	}

	isProposer := p.Ballot.Proposer == c.self()
	if release && !isProposer && !c.state.Released && c.proposerIsLost(now) {
		c.release()
	}
	if c.state.Released {
		return response{Result: resultNever, Seen: c.state.Seen}
	}
	return response{Result: resultPromised}
}

// stepPromised performs the actions that are due while this node has an outstanding promise.
func (c *core) stepPromised(now int64) {
	isProposer := c.state.Promised.Ballot.Proposer == c.self()
	switch {
	case c.state.Released:
		c.stepReleased(now)
	case !isProposer:
		c.awaitDecision(now)
	case c.state.Decided:
		c.sendDecision(now)
	default:
		c.collectPromises(now)
	}
}

// awaitDecision waits for the proposer's decision. After decisionTimeoutMillis it queries the other members, and after
// proposerLostMillis it releases the proposal.
func (c *core) awaitDecision(now int64) {
	if !c.proposerIsLost(now) {
		c.queryMembers(now)
		return
	}
	c.release()
	c.logf("the broker that proposed cluster %s is unreachable; asking the others to abandon the proposal",
		c.state.Promised.ClusterID)
	c.stepReleased(now)
}

// stepReleased finds out what has become of a proposal that this node has released: either the others have formed the
// cluster, or so many have released the proposal that they never can.
func (c *core) stepReleased(now int64) {
	p := c.state.Promised
	if slices.ContainsFunc(c.peers, func(other peer) bool { return other.Formed && other.ClusterID == p.ClusterID }) {
		// Joining is safe, because only a cluster with a working majority accepts a join request.
		c.join(now)
		return
	}

	c.never[c.self()] = true
	if len(c.never) >= p.veto() {
		c.logf("abandoned the proposal for cluster %s: the proposer is unreachable", p.ClusterID)
		c.dropPromise()
		c.joinOrPropose(now)
		return
	}
	c.queryMembers(now)
}

// queryMembers asks the other members about the proposal, unless this node has heard from the proposer within
// decisionTimeoutMillis.
func (c *core) queryMembers(now int64) {
	if queryAt := c.lastHeardAt + decisionTimeoutMillis; now < queryAt {
		c.wake(queryAt)
		return
	}
	proposerLost := c.proposerIsLost(now)
	if !proposerLost {
		c.wake(c.lastHeardAt + proposerLostMillis)
	}

	p := c.state.Promised
	c.logWaiting(now, "waiting for the outcome of the proposal for cluster %s", p.ClusterID)
	for _, other := range c.otherInitialVoters(p) {
		if !c.never[other.Directory] {
			c.sendRequest(now, other, request{kind: kindQuery, Proposal: p, Release: proposerLost})
		}
	}
}

// onQueryResponse processes a member's response to queryMembers.
func (c *core) onQueryResponse(now int64, from peer, resp response) {
	p := c.state.Promised
	switch resp.Result {
	case resultFormed:
		// That member has the decision. A node that has released the proposal must join instead (stepReleased).
		if !c.state.Released {
			c.form(p.formed(c.self()))
		}
	case resultNoPromise:
		// The member never promised, or it withdrew its promise because the proposal had failed. Either way, the proposal
		// can't form a cluster.
		c.dropPromise()
	case resultNever:
		// This response is final: a member that might still accept the proposal would respond with resultPromised.
		c.never[from.Directory] = true
	case resultPromised:
		if from.Directory == p.Ballot.Proposer {
			c.lastHeardAt = now
		}
	}
}
