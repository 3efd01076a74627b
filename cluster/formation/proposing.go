package formation

import (
	"cmp"
	"fmt"
	"slices"
)

// joinOrPropose makes a new node join a cluster or form one.
func (c *core) joinOrPropose(now int64) {
	if clusterExists := c.join(now); clusterExists {
		return
	}

	// If a peer is formed nevertheless, its cluster's ID is unknown or isn't the configured one.
	unjoinable := slices.IndexFunc(c.peers, func(p peer) bool { return p.Formed && p.Directory != c.self() })
	switch {
	case c.cfg.lostLog:
		c.logWaiting(now, "this node has run before, but has no metadata log, so it waits to rejoin its cluster. "+
			"Restore its data directories or start the other nodes; to form a new cluster, use empty directories")
	case c.cfg.awaitsFirstPod:
		c.logWaiting(now, "waiting to join the cluster of pod 0, because --bootstrap-expect is 1. Start pod 0; if it has "+
			"never formed a cluster, set replicas with helm upgrade, and delete this pod")
	case c.cfg.expect == 0:
		c.logWaiting(now, "waiting to join an existing cluster")
	case unjoinable >= 0:
		other := c.peers[unjoinable]
		c.logWaiting(now, "the broker at %s belongs to cluster %s, so this broker will not bootstrap a new cluster. "+
			"Set CLUSTER_ID to that cluster's ID, or change the --join addresses",
			other.Internal, cmp.Or(other.ClusterID, "unknown"))
	default:
		c.propose(now)
	}
}

// propose proposes a new cluster if enough candidates are known and this node has the lowest directory ID.
func (c *core) propose(now int64) {
	for _, p := range c.peers {
		if c.isOtherCandidate(p) && p.Expect != c.cfg.expect {
			c.logWaiting(now, "the broker at %s expects %d brokers to form a cluster, but this one expects %d; use the same "+
				"--bootstrap-expect on all brokers", p.Internal, p.Expect, c.cfg.expect)
			return
		}
	}
	candidates := c.updateCandidates(now)
	if len(candidates) < c.cfg.expect {
		c.logWaiting(now, "waiting for brokers to form a cluster: %d of %d found", len(candidates), c.cfg.expect)
		return
	}

	if earliest := c.earliestProposalTime(); now < earliest {
		c.wake(earliest)
		return
	}
	if !c.seedsTried { // an existing cluster may be at an address that wasn't tried yet
		return
	}

	members := candidates[:c.cfg.expect]
	if proposer := members[0]; proposer.Directory != c.self() {
		c.logWaiting(now, "waiting for the broker at %s to form a cluster of %d nodes", proposer.Internal, c.cfg.expect)
		return
	}
	p, conflict := c.newProposal(members)
	if conflict != "" {
		c.logWaiting(now, "%s", conflict)
		return
	}
	c.promise(now, p)
	c.collectPromises(now)
}

// isOtherCandidate reports whether a peer is another new node that wants to bootstrap the same cluster as this one.
func (c *core) isOtherCandidate(p peer) bool {
	if p.Directory == c.self() || p.Formed || p.Expect == 0 {
		return false
	}
	return p.ClusterID == "" || c.cfg.allowsClusterID(p.ClusterID)
}

// updateCandidates returns the candidates, including this node, sorted by directory ID. It records when they have
// changed.
func (c *core) updateCandidates(now int64) []peer {
	candidates := []peer{{
		Directory: c.self(), NodeID: c.cfg.nodeID, ClusterID: c.cfg.clusterID, Expect: c.cfg.expect, Internal: c.cfg.internal,
	}}
	for _, p := range c.peers {
		if c.isOtherCandidate(p) {
			candidates = append(candidates, p)
		}
	}
	slices.SortFunc(candidates, func(a, b peer) int { return cmp.Compare(a.Directory, b.Directory) })

	directories := make([]DirectoryID, len(candidates))
	for i, candidate := range candidates {
		directories[i] = candidate.Directory
	}
	if !slices.Equal(directories, c.candidates) {
		c.candidates = directories
		c.candidatesSince = now
	}
	return candidates
}

// earliestProposalTime returns when the waits before a proposal end: the backoff after the previous one, settleMillis
// and listenMillis.
func (c *core) earliestProposalTime() int64 {
	earliest := c.notBefore
	if c.cfg.expect != 1 { // a cluster of one node has no other candidates to wait for
		earliest = max(earliest, c.candidatesSince+settleMillis)
	}
	if c.cfg.listens {
		earliest = max(earliest, c.started+listenMillis)
	}
	return earliest
}

// newProposal creates a proposal with these members, which keeps the cluster ID and the node IDs that they are
// configured with. If those conflict, it instead returns a message for the operator.
func (c *core) newProposal(members []peer) (_ *Proposal, conflict string) {
	clusterID := c.cfg.clusterID
	addressOf := map[int32]string{} // by configured node ID
	for _, m := range members {
		clusterID = cmp.Or(clusterID, m.ClusterID)
		if m.ClusterID != "" && m.ClusterID != clusterID {
			return nil, fmt.Sprintf("the brokers have different cluster IDs, %s and %s; use the same ID on all brokers",
				clusterID, m.ClusterID)
		}
		if m.NodeID < 0 {
			continue
		}
		if other, taken := addressOf[m.NodeID]; taken {
			return nil, fmt.Sprintf("the brokers at %s and %s both have node ID %d; give each its own --node-id, or omit it",
				other, m.Internal, m.NodeID)
		}
		addressOf[m.NodeID] = m.Internal
	}
	if clusterID == "" {
		clusterID = c.cfg.newClusterID()
	}

	return &Proposal{
		Ballot:        Ballot{Round: c.state.Seen.Round + 1, Proposer: c.self()},
		ClusterID:     clusterID,
		InitialVoters: assignNodeIDs(members),
	}, ""
}

// assignNodeIDs returns the members as initial voters. Those without a node ID get the lowest free ones, from 1.
func assignNodeIDs(members []peer) (voters []InitialVoter) {
	nextID := int32(1)
	hasNextID := func(m peer) bool { return m.NodeID == nextID }
	for _, m := range members {
		voter := InitialVoter{Directory: m.Directory, NodeID: m.NodeID, Internal: m.Internal}
		if voter.NodeID < 0 {
			for slices.ContainsFunc(members, hasNextID) {
				nextID++
			}
			voter.NodeID = nextID
			nextID++
		}
		voters = append(voters, voter)
	}
	return voters
}

// collectPromises is the proposer's first phase. It requests promises from the members, and decides once all have
// promised.
func (c *core) collectPromises(now int64) {
	p := c.state.Promised
	if len(c.clusterMembers()) > 0 {
		c.abandonProposal(now, "a cluster already exists")
		c.joinOrPropose(now)
		return
	}

	numPromised := len(c.promised) + 1 // including this node
	if numPromised == len(p.InitialVoters) {
		c.state.Decided = true
		c.out.store = true
		c.nextRequestAt = map[DirectoryID]int64{} // send the decision without waiting for retryMillis
		c.sendDecision(now)
		return
	}

	deadline := c.promisedAt + collectMillis
	if now >= deadline {
		c.abandonProposal(now, "some of the brokers did not respond")
		c.joinOrPropose(now)
		return
	}
	c.wake(deadline)

	c.logWaiting(now, "proposing cluster %s: %d of %d brokers have agreed", p.ClusterID, numPromised, len(p.InitialVoters))
	for _, other := range c.otherInitialVoters(p) {
		if !c.promised[other.Directory] {
			c.sendRequest(now, other, request{kind: kindPromise, Proposal: p})
		}
	}
}

// onProposalResponse processes the response to a promise, commit or query about the current proposal.
func (c *core) onProposalResponse(now int64, sent pendingRequest, resp response) {
	if resp.Directory != "" && resp.Directory != sent.to.Directory {
		// A different node now has that address, so the response isn't from the proposed voter.
		if sent.kind == kindPromise {
			c.abandonProposal(now, "a different broker is now at "+sent.to.Internal)
		}
		return
	}

	switch sent.kind {
	case kindPromise:
		c.onPromiseResponse(now, sent.to, resp)
	case kindCommit:
		c.onCommitResponse(sent.to, resp)
	case kindQuery:
		c.onQueryResponse(now, sent.to, resp)
	}
}

// onPromiseResponse processes a member's response to collectPromises.
func (c *core) onPromiseResponse(now int64, from peer, resp response) {
	if c.state.Decided {
		return
	}
	abandon := func(why string) {
		c.recordBallot(resp.Seen) // so that this node's next proposal has a later ballot
		c.abandonProposal(now, why)
	}

	switch resp.Result {
	case resultPromised:
		c.promised[from.Directory] = true
	case resultBusy:
		// Of two proposers, the one with the lower directory ID keeps trying.
		if resp.Held != nil && resp.Held.Ballot.Proposer < c.self() {
			c.abandonProposal(now, "a broker with higher priority is also proposing a cluster")
		}
	case resultNever:
		abandon("one of the brokers has received another proposal")
	case resultIneligible:
		abandon("the broker at " + from.Internal + " reports: " + resp.Reason)
	case resultFormed:
		abandon("the broker at " + from.Internal + " already belongs to a cluster")
	}
}

// onCommitResponse processes a member's response to sendDecision.
func (c *core) onCommitResponse(from peer, resp response) {
	switch resp.Result {
	case resultFormed:
		c.accepted[from.Directory] = true
	case resultNever:
		c.vetoed[from.Directory] = true
	}
}

// abandonProposal withdraws this node's own proposal before it is decided.
func (c *core) abandonProposal(now int64, why string) {
	c.logf("abandoned the proposal for cluster %s: %s", c.state.Promised.ClusterID, why)
	c.dropPromise()
	c.notBefore = now + proposalBackoffMillis
}

// sendDecision is the proposer's second phase. It notifies the members that the cluster is formed, until a majority has
// accepted that, or no longer can.
func (c *core) sendDecision(now int64) {
	p := c.state.Promised
	numAccepted := len(c.accepted) + 1 // including this node
	if numAccepted >= p.quorum() {
		c.form(p.formed(c.self()))
		return
	}
	if len(c.vetoed) >= p.veto() {
		c.logf("the proposal for cluster %s expired: the other brokers have abandoned it", p.ClusterID)
		c.dropPromise()
		c.notBefore = now + proposalBackoffMillis
		c.joinOrPropose(now)
		return
	}

	c.logWaiting(now, "forming cluster %s: %d of %d brokers have accepted", p.ClusterID, numAccepted, len(p.InitialVoters))
	for _, other := range c.otherInitialVoters(p) {
		if !c.accepted[other.Directory] && !c.vetoed[other.Directory] {
			c.sendRequest(now, other, request{kind: kindCommit, Proposal: p})
		}
	}
}
