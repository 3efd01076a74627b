package formation

import (
	"cmp"
	"slices"
)

// joinOrPropose makes a new node join a cluster or form one.
func (c *core) joinOrPropose(now int64) {
	if c.join(now) {
		return
	}
	alive := slices.IndexFunc(c.peers, func(p peer) bool { return p.Formed && p.Directory != c.self() })
	switch {
	case c.cfg.lostLog:
		c.logWaiting(now, "this node has run before, but has no metadata log, so it waits to rejoin its cluster. "+
			"Restore its data directories or start the other nodes; to form a new cluster, use empty directories")
	case c.cfg.expect == 0:
		c.logWaiting(now, "waiting to join an existing cluster")
	case alive >= 0:
		c.logWaiting(now, "the broker at %s belongs to cluster %s, so this broker will not bootstrap a new cluster. "+
			"Set CLUSTER_ID to that cluster's ID, or change the --join addresses",
			c.peers[alive].Internal, or(c.peers[alive].ClusterID, "unknown"))
	default:
		c.propose(now)
	}
}

// propose proposes a new cluster if enough candidates are known and this node has the lowest directory ID.
func (c *core) propose(now int64) {
	candidates := []peer{{Directory: c.self(), NodeID: c.cfg.nodeID, ClusterID: c.cfg.clusterID, Expect: c.cfg.expect,
		Internal: c.cfg.internal}}
	for _, p := range c.peers {
		if p.Directory == c.self() || p.Formed || p.Expect == 0 || c.cfg.clusterID != "" && p.ClusterID != "" &&
			p.ClusterID != c.cfg.clusterID {
			continue
		}
		if p.Expect != c.cfg.expect {
			c.logWaiting(now, "the broker at %s expects %d brokers to form a cluster, but this one expects %d; use the same --bootstrap-expect on all brokers",
				p.Internal, p.Expect, c.cfg.expect)
			return
		}
		candidates = append(candidates, p)
	}
	slices.SortFunc(candidates, func(a, b peer) int { return cmp.Compare(a.Directory, b.Directory) })
	names := make([]DirectoryID, len(candidates))
	for i := range candidates {
		names[i] = candidates[i].Directory
	}
	if !slices.Equal(names, c.candidates) {
		c.candidates, c.candidatesSince = names, now
	}
	if len(candidates) < c.cfg.expect {
		c.logWaiting(now, "waiting for brokers to form a cluster: %d of %d found", len(candidates), c.cfg.expect)
		return
	}
	candidates = candidates[:c.cfg.expect]
	at := max(c.candidatesSince+settleMillis, c.notBefore)
	if c.cfg.expect == 1 {
		at = c.notBefore
	}
	if c.cfg.listens {
		at = max(at, c.started+listenMillis)
	}
	if now < at {
		c.wake(at)
		return
	}
	if !c.tried { // an existing cluster may be at an address that wasn't tried yet
		return
	}
	if candidates[0].Directory != c.self() {
		c.logWaiting(now, "waiting for the broker at %s to form a cluster of %d nodes",
			candidates[0].Internal, c.cfg.expect)
		return
	}
	p := c.proposal(now, candidates)
	if p == nil {
		return
	}
	c.promise(now, p)
	c.collectPromises(now)
}

// proposal creates a proposal with these candidates. It returns nil if their configurations conflict.
func (c *core) proposal(now int64, candidates []peer) *Proposal {
	p := &Proposal{Ballot: Ballot{c.state.Seen.Round + 1, c.self()}, ClusterID: c.cfg.clusterID}
	taken := map[int32]string{}
	for _, f := range candidates {
		if f.ClusterID != "" {
			if p.ClusterID != "" && p.ClusterID != f.ClusterID {
				c.logWaiting(now, "the brokers have different cluster IDs, %s and %s; use the same ID on all brokers",
					p.ClusterID, f.ClusterID)
				return nil
			}
			p.ClusterID = f.ClusterID
		}
		if f.NodeID < 0 {
			continue
		}
		if other, twice := taken[f.NodeID]; twice {
			c.logWaiting(now, "the brokers at %s and %s both have node ID %d; give each its own --node-id, or omit it", other,
				f.Internal, f.NodeID)
			return nil
		}
		taken[f.NodeID] = f.Internal
	}
	if p.ClusterID == "" {
		p.ClusterID = c.cfg.newClusterID()
	}
	next := int32(1)
	for _, f := range candidates {
		id := f.NodeID
		for id < 0 {
			if _, used := taken[next]; !used {
				id = next
				taken[id] = f.Internal
			}
			next++
		}
		p.InitialVoters = append(p.InitialVoters, InitialVoter{f.Directory, id, f.Internal})
	}
	return p
}

// collectPromises requests promises from the members, and decides once all have promised.
func (c *core) collectPromises(now int64) {
	p := c.state.Promised
	if len(c.clusterMembers()) > 0 {
		c.abandonProposal(now, "a cluster already exists")
		c.joinOrPropose(now)
		return
	}
	if len(c.promised) == len(p.InitialVoters)-1 {
		c.state.Decided, c.out.store = true, true
		c.nextRequestAt = map[DirectoryID]int64{}
		c.sendDecision(now)
		return
	}
	if now >= c.promisedAt+collectMillis {
		c.abandonProposal(now, "some of the brokers did not respond")
		c.joinOrPropose(now)
		return
	}
	c.wake(c.promisedAt + collectMillis)
	c.logWaiting(now, "proposing cluster %s: %d of %d brokers have agreed", p.ClusterID, len(c.promised)+1,
		len(p.InitialVoters))
	for _, other := range c.otherInitialVoters(p) {
		if !c.promised[other.Directory] {
			c.sendRequest(now, other, request{kind: kindPromise, Proposal: p})
		}
	}
}

// onProposalResponse processes the response to a promise, commit or query about the current proposal.
func (c *core) onProposalResponse(now int64, s pendingRequest, a response) {
	p := c.state.Promised
	from := s.to.Directory
	if a.Directory != "" && a.Directory != from {
		// A different node now has that address, so the response isn't from the proposed voter.
		if s.kind == kindPromise {
			c.abandonProposal(now, "a different broker is now at "+s.to.Internal)
		}
		return
	}
	proposer := p.Ballot.Proposer == from
	switch {
	case s.kind == kindPromise && c.state.Decided:
	case s.kind == kindPromise && a.Result == resultPromised:
		c.promised[from] = true
	case s.kind == kindPromise && a.Result == resultBusy:
		if a.Held != nil && a.Held.Ballot.Proposer < c.self() {
			c.abandonProposal(now, "a broker with higher priority is also proposing a cluster")
		}
	case s.kind == kindPromise && (a.Result == resultNever || a.Result == resultIneligible || a.Result == resultFormed):
		c.recordBallot(a.Seen)
		why := "one of the brokers has received another proposal"
		if a.Result == resultFormed {
			why = "the broker at " + s.to.Internal + " already belongs to a cluster"
		} else if a.Result == resultIneligible {
			why = "the broker at " + s.to.Internal + " reports: " + a.Reason
		}
		c.abandonProposal(now, why)
	case s.kind == kindCommit && a.Result == resultFormed:
		c.accepted[from] = true
	case s.kind == kindCommit && a.Result == resultNever:
		c.vetoed[from] = true
	case s.kind == kindQuery && a.Result == resultFormed && !c.state.Released:
		c.form(p.formed(c.self()))
	case s.kind == kindQuery && a.Result == resultNoPromise:
		// The member never promised, or it withdrew its promise because the proposal had failed. Either way, the proposal
		// can't form a cluster.
		c.dropPromise()
	case s.kind == kindQuery && a.Result == resultNever:
		// This response is final: a member that might still accept the proposal would respond with resultPromised.
		c.never[from] = true
	case s.kind == kindQuery && proposer && a.Result == resultPromised:
		c.lastHeardAt = now
	}
}

// abandonProposal withdraws this node's own proposal before it is decided.
func (c *core) abandonProposal(now int64, why string) {
	c.logf("abandoned the proposal for cluster %s: %s", c.state.Promised.ClusterID, why)
	c.dropPromise()
	c.notBefore = now + proposalBackoffMillis
}

// sendDecision notifies the members that the cluster is formed.
func (c *core) sendDecision(now int64) {
	p := c.state.Promised
	switch {
	case len(c.accepted)+1 >= p.quorum():
		c.form(p.formed(c.self()))
		return
	case len(c.vetoed) >= p.veto():
		c.logf("the proposal for cluster %s expired: the other brokers have abandoned it", p.ClusterID)
		c.dropPromise()
		c.notBefore = now + proposalBackoffMillis
		c.joinOrPropose(now)
		return
	}
	c.logWaiting(now, "forming cluster %s: %d of %d brokers have accepted", p.ClusterID, len(c.accepted)+1,
		len(p.InitialVoters))
	for _, other := range c.otherInitialVoters(p) {
		if !c.accepted[other.Directory] && !c.vetoed[other.Directory] {
			c.sendRequest(now, other, request{kind: kindCommit, Proposal: p})
		}
	}
}
