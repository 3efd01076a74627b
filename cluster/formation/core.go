package formation

import (
	"cmp"
	"fmt"
	"slices"
)

// Timeouts and intervals of the state machine, in milliseconds.
const (
	// settleMillis is how long the set of candidates (the new nodes that want to bootstrap a cluster) must stay unchanged
	// before this node proposes a cluster, so that a node that starts slightly later is included.
	settleMillis = 400
	// listenMillis is how long a node that may have lost its data waits before it bootstraps a cluster. The wait gives the
	// node's previous cluster time to contact it: nodes of that cluster retry their --join addresses several times within
	// this period.
	listenMillis = 1_200
	// retryMillis is how long to wait after a response or a timeout before the next request to the same node.
	retryMillis = 300
	// collectMillis is how long a proposer (the node that proposes a new cluster) waits for the other members to promise
	// their support before it abandons the proposal.
	collectMillis = 5_000
	// proposalBackoffMillis is how long a proposer waits between abandoning a proposal and making the next one.
	proposalBackoffMillis = 1_000
	// decisionTimeoutMillis is how long a member waits for its proposer's decision before it queries the proposer.
	decisionTimeoutMillis = 1_500
	// proposerLostMillis is how long the proposer must have been unreachable before members may withdraw their promises.
	proposerLostMillis = 10_000
	// joinMillis is the backoff between two join requests; it doubles up to maxJoinMillis.
	joinMillis    = 200
	maxJoinMillis = 3_000
	// rejectedRetryMillis is how long a node keeps retrying a rejected join, because the cluster may not know yet that the
	// previous owner of the node ID has stopped.
	rejectedRetryMillis = 6_000
	// foreignMillis is how long a node with data keeps looking for its own cluster if it discovers only other clusters.
	foreignMillis = 3_000
	// duplicateWaitMillis is how long a node with data continues discovery after it has found its own cluster, because a
	// duplicate process with its identity may be discovered last.
	duplicateWaitMillis = 100
	// logIntervalMillis is the interval at which the node logs what it is waiting for.
	logIntervalMillis = 15_000
)

// peer is another node, as known from gossip.
type peer struct {
	Directory DirectoryID
	NodeID    int32 // -1 if not assigned yet
	ClusterID string
	Formed    bool
	Expect    int
	Internal  string
	Formation uint64 // see gossip.Member.Formation
}

// inCluster reports whether the peer belongs to a cluster, and knows that cluster's ID.
func (p peer) inCluster() bool { return p.Formed && p.ClusterID != "" }

// state is the persistent state of a node.
type state struct {
	Version   int         `json:"version"`
	Directory DirectoryID `json:"directory"`
	// Seen is the highest ballot (proposal number) among the proposals that this node has rejected or promised to support.
	Seen     Ballot    `json:"seen"`
	Promised *Proposal `json:"promised,omitempty"`
	// Decided is set if this node made the proposal in Promised, and all members have promised to support it. Released is
	// set if this node has permanently rejected that proposal because the proposer was unreachable.
	Decided  bool    `json:"decided,omitempty"`
	Released bool    `json:"released,omitempty"`
	Formed   *Formed `json:"formed,omitempty"`
}

// hasPromised reports whether the node's promise is for the proposal with this ballot.
func (s *state) hasPromised(b Ballot) bool { return s.Promised != nil && s.Promised.Ballot == b }

// setPromise replaces the node's promise; nil means none.
func (s *state) setPromise(p *Proposal) {
	s.Promised = p
	s.Decided, s.Released = false, false
}

// coreConfig configures a core.
type coreConfig struct {
	state     state
	nodeID    int32  // configured node ID, or -1 for any
	clusterID string // configured cluster ID, or empty for any
	internal  string
	expect    int
	// awaitsFirstPod is Config.AwaitsFirstPod.
	awaitsFirstPod bool
	// withData is set if the node has data from an existing cluster. The node then resumes with the identity in
	// state.Formed, unless another running process has that identity.
	withData bool
	// listens is set if the node waits for listenMillis before it proposes a cluster.
	listens bool
	// lostLog is set if the node has lost its metadata log. It may then only join an existing cluster.
	lostLog bool
	// newClusterID returns a random ID for a new cluster.
	newClusterID func() string
}

// allowsNodeID reports whether the configured node ID, if there is one, is id.
func (c *coreConfig) allowsNodeID(id int32) bool { return c.nodeID < 0 || c.nodeID == id }

// allowsClusterID reports whether the configured cluster ID, if there is one, is id.
func (c *coreConfig) allowsClusterID(id string) bool { return c.clusterID == "" || c.clusterID == id }

// core is the state machine that determines the node ID and cluster ID of this node. Its inputs are setMembers,
// handleRequest and onResponse, which all end with step. Times are in milliseconds.
type core struct {
	cfg     coreConfig
	state   state
	started int64
	// finished is set once the node knows its identity.
	finished bool
	out      output

	// What gossip has found.
	peers      []peer // sorted by directory ID
	seedsTried bool   // every --join address has been tried once

	// Requests to other nodes.
	lastID        uint64
	inFlight      map[uint64]pendingRequest // by call ID
	nextRequestAt map[DirectoryID]int64     // the earliest time of the next request to each node

	// Joining a cluster (joining.go).
	joinAt        int64 // the earliest time of the next join request
	joinBackoff   int64
	joinTurn      int   // counts the failed join requests, so that each goes to another node
	rejectedSince int64 // when the cluster first rejected this node, or 0

	// Proposing a cluster (proposing.go).
	candidates      []DirectoryID
	candidatesSince int64 // when candidates last changed
	notBefore       int64 // the earliest time of this node's next proposal
	promisedAt      int64 // when this node made its promise for the current proposal
	// The other members that have promised, accepted the decision, or rejected it.
	promised, accepted, vetoed map[DirectoryID]bool

	// Supporting another node's proposal (promising.go).
	lastHeardAt int64                // when this node last heard from the proposer
	never       map[DirectoryID]bool // the members that will never accept the proposal

	// Resuming with data (resuming.go).
	ownSince int64 // when this node first discovered its own cluster, or 0
	// checked holds the nodes that have this node's identity according to gossip, and that have been queried directly to
	// find out whether they are still running.
	checked map[DirectoryID]bool

	// The subject and the time of logThrottled's last message.
	lastLogged string
	loggedAt   int64
}

// pendingRequest is a request that is waiting for its response.
type pendingRequest struct {
	kind   Kind
	to     peer
	ballot Ballot // of the request's proposal, if it has one
}

// call is a request to send; its response is passed to onResponse.
type call struct {
	id      uint64
	address string
	request request
}

// output lists the actions that Formation must perform: first persist the state if it changed, then send the requests
// and log the messages.
type output struct {
	store bool
	calls []call
	lines []string
	// wakeAt is when step must be called next, in milliseconds.
	wakeAt int64
	// done is this node's identity, once it is determined. rejected is the reason why the node cannot start.
	done     *Formed
	rejected string
}

func newCore(cfg coreConfig, now int64) *core {
	c := &core{
		cfg:         cfg,
		state:       cfg.state,
		started:     now,
		inFlight:    map[uint64]pendingRequest{},
		joinBackoff: joinMillis,
		promisedAt:  now,
		lastHeardAt: now,
		checked:     map[DirectoryID]bool{},
	}
	c.resetProposalState()
	return c
}

// resetProposalState resets everything that belongs to a single proposal.
func (c *core) resetProposalState() {
	c.promised = map[DirectoryID]bool{}
	c.accepted = map[DirectoryID]bool{}
	c.vetoed = map[DirectoryID]bool{}
	c.never = map[DirectoryID]bool{}
	c.nextRequestAt = map[DirectoryID]int64{}
}

// takeOutput returns the output and resets it.
func (c *core) takeOutput() output {
	o := c.out
	c.out = output{}
	return o
}

func (c *core) self() DirectoryID { return c.state.Directory }

func (c *core) logf(format string, args ...any) {
	c.out.lines = append(c.out.lines, fmt.Sprintf(format, args...))
}

// logWaiting logs what the node is waiting for. It logs when the reason changes, and otherwise every logIntervalMillis.
func (c *core) logWaiting(now int64, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	c.logThrottled(now, text, text)
}

// logThrottled logs a message, unless the previous message had the same subject (the about parameter) and was logged
// less than logIntervalMillis ago.
func (c *core) logThrottled(now int64, about, text string) {
	if about != c.lastLogged || now >= c.loggedAt+logIntervalMillis {
		c.lastLogged, c.loggedAt = about, now
		c.logf("%s", text)
	}
	c.wake(c.loggedAt + logIntervalMillis)
}

// wake asks for step to be called again, at the latest at the given time.
func (c *core) wake(at int64) {
	if c.out.wakeAt == 0 || at < c.out.wakeAt {
		c.out.wakeAt = at
	}
}

// setMembers updates the nodes that are known from gossip. seedsTried is true if every seed address has been tried
// once.
func (c *core) setMembers(now int64, peers []peer, seedsTried bool) {
	c.peers = slices.Clone(peers)
	slices.SortStableFunc(c.peers, func(a, b peer) int { return cmp.Compare(a.Directory, b.Directory) })
	c.seedsTried = c.seedsTried || seedsTried
	c.step(now)
}

// step performs the actions that are due.
func (c *core) step(now int64) {
	switch {
	case c.hasResult():
		return
	case c.cfg.withData:
		c.resume(now)
	case c.state.Formed != nil:
		c.finish()
	case c.state.Promised != nil:
		c.stepPromised(now)
	default:
		c.joinOrPropose(now)
	}
}

// hasResult reports whether the node knows its identity, or has just found that it can't start.
func (c *core) hasResult() bool { return c.finished || c.out.rejected != "" }

// finish ends formation with the identity in state.Formed.
func (c *core) finish() {
	c.finished = true
	c.out.done = c.state.Formed
}

// form makes this node a member of a cluster, which replaces any promise.
func (c *core) form(f *Formed) {
	c.state.Formed = f
	c.state.setPromise(nil)
	c.out.store = true
	c.finish()
}

// reject ends formation with the reason why the node can't start.
func (c *core) reject(format string, args ...any) {
	c.out.rejected = fmt.Sprintf(format, args...)
}

// sendRequest sends a request to a node, unless another one to that node is outstanding or completed less than
// retryMillis ago. step may therefore call it each time that it runs.
func (c *core) sendRequest(now int64, to peer, r request) {
	for _, sent := range c.inFlight {
		if sent.to.Directory == to.Directory {
			return
		}
	}
	if earliest := c.nextRequestAt[to.Directory]; now < earliest {
		c.wake(earliest)
		return
	}

	sent := pendingRequest{kind: r.kind, to: to}
	if r.Proposal != nil {
		sent.ballot = r.Proposal.Ballot
	}
	c.lastID++
	c.inFlight[c.lastID] = sent
	c.out.calls = append(c.out.calls, call{id: c.lastID, address: to.Internal, request: r})
}

// onResponse processes the response to a call; failed is true if there was none.
func (c *core) onResponse(now int64, id uint64, resp response, failed bool) {
	sent, known := c.inFlight[id]
	delete(c.inFlight, id)
	if !known || c.hasResult() {
		return
	}
	c.nextRequestAt[sent.to.Directory] = now + retryMillis

	switch sent.kind {
	case kindJoin:
		c.onJoinResponse(now, sent, resp, failed)
	case kindIdentify:
		c.onIdentifyResponse(sent, resp, failed)
	default:
		// Responses about an earlier proposal are ignored.
		if !failed && c.state.hasPromised(sent.ballot) {
			c.onProposalResponse(now, sent, resp)
		}
	}
	c.step(now)
}

// otherInitialVoters returns the proposal's initial voters other than this node, with their current addresses from
// gossip.
func (c *core) otherInitialVoters(p *Proposal) (others []peer) {
	for _, voter := range p.InitialVoters {
		if voter.Directory == c.self() {
			continue
		}
		other := peer{Directory: voter.Directory, NodeID: voter.NodeID, Internal: voter.Internal}
		if known, ok := c.peer(voter.Directory); ok {
			other.Internal = known.Internal
		}
		others = append(others, other)
	}
	return others
}

func (c *core) peer(d DirectoryID) (peer, bool) {
	i, ok := slices.BinarySearchFunc(c.peers, d, func(p peer, d DirectoryID) int { return cmp.Compare(p.Directory, d) })
	if !ok {
		return peer{}, false
	}
	return c.peers[i], true
}
