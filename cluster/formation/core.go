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

// coreConfig configures a core.
type coreConfig struct {
	state     state
	nodeID    int32  // configured node ID, or -1 for any
	clusterID string // configured cluster ID, or empty for any
	internal  string
	expect    int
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

// core is the state machine that determines the node ID and cluster ID of this node.
type core struct {
	cfg   coreConfig
	state state
	peers []peer // sorted by directory ID

	out     output
	lastID  uint64
	open    map[uint64]pendingRequest
	decided bool

	// Proposer state: the members that have promised, accepted the decision, or rejected the proposal.
	promised, accepted, vetoed map[DirectoryID]bool
	// promisedAt is when this node made its promise for the current proposal.
	promisedAt      int64
	notBefore       int64 // earliest time of this node's next proposal
	candidates      []DirectoryID
	candidatesSince int64
	// State of a member other than the proposer: when this node last heard from the proposer, and which members will never
	// accept the proposal.
	lastHeardAt int64
	never       map[DirectoryID]bool
	// nextRequestAt is the earliest time of the next request to each node.
	nextRequestAt map[DirectoryID]int64

	joinAt, joinBackoff int64
	joinTurn            int
	rejectedSince       int64 // when the cluster first rejected this node, or 0
	started             int64
	tried               bool
	loggedAt            int64
	lastLogged          string
	ownSince            int64 // when a node with data first discovered its own cluster, or 0
	// checked holds the nodes that have this node's identity according to gossip, and that have been queried directly to
	// find out whether they are still running.
	checked map[DirectoryID]bool
}

// pendingRequest is a request that is waiting for its response.
type pendingRequest struct {
	kind     Kind
	to       peer
	ballot   Ballot
	releases bool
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
	c := &core{cfg: cfg, state: cfg.state, open: map[uint64]pendingRequest{}, started: now, joinBackoff: joinMillis,
		lastHeardAt: now,
		promisedAt:  now, checked: map[DirectoryID]bool{}}
	c.resetProposalState()
	return c
}

// resetProposalState resets everything that belongs to a single proposal.
func (c *core) resetProposalState() {
	c.promised, c.accepted, c.vetoed, c.never = map[DirectoryID]bool{}, map[DirectoryID]bool{}, map[DirectoryID]bool{},
		map[DirectoryID]bool{}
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

func (c *core) wake(at int64) {
	if c.out.wakeAt == 0 || at < c.out.wakeAt {
		c.out.wakeAt = at
	}
}

// setMembers updates the nodes that are known from gossip. The tried parameter is true if every seed address has been
// tried once.
func (c *core) setMembers(now int64, peers []peer, tried bool) {
	c.peers = slices.Clone(peers)
	slices.SortStableFunc(c.peers, func(a, b peer) int { return cmp.Compare(a.Directory, b.Directory) })
	c.tried = c.tried || tried
	c.step(now)
}

// step performs the actions that are due.
func (c *core) step(now int64) {
	switch {
	case c.decided || c.out.rejected != "":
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

func (c *core) finish() {
	c.decided, c.out.done = true, c.state.Formed
}

// form makes this node a member of a cluster.
func (c *core) form(f *Formed) {
	c.state.Formed, c.state.Promised, c.state.Decided, c.state.Released = f, nil, false, false
	c.out.store = true
	c.finish()
}

func (c *core) reject(format string, args ...any) {
	c.out.rejected = fmt.Sprintf(format, args...)
}

// sendRequest sends a request to a node, unless another one to that node is outstanding or completed less than
// retryMillis ago.
func (c *core) sendRequest(now int64, to peer, r request) {
	for _, s := range c.open {
		if s.to.Directory == to.Directory {
			return
		}
	}
	if at := c.nextRequestAt[to.Directory]; now < at {
		c.wake(at)
		return
	}
	c.lastID++
	s := pendingRequest{kind: r.kind, to: to, releases: r.Release}
	if r.Proposal != nil {
		s.ballot = r.Proposal.Ballot
	}
	c.open[c.lastID] = s
	c.out.calls = append(c.out.calls, call{id: c.lastID, address: to.Internal, request: r})
}

// onResponse processes the response to a call; failed is true if there was none.
func (c *core) onResponse(now int64, id uint64, a response, failed bool) {
	s, ok := c.open[id]
	delete(c.open, id)
	if !ok || c.decided || c.out.rejected != "" {
		return
	}
	c.nextRequestAt[s.to.Directory] = now + retryMillis
	switch s.kind {
	case kindJoin:
		c.onJoinResponse(now, s, a, failed)
	case kindIdentify:
		c.onIdentifyResponse(s, a, failed)
	default:
		// Responses about an earlier proposal are ignored.
		if p := c.state.Promised; p != nil && p.Ballot == s.ballot && !failed {
			c.onProposalResponse(now, s, a)
		}
	}
	c.step(now)
}

// otherInitialVoters returns the proposal's initial voters other than this node, with their current addresses from
// gossip.
func (c *core) otherInitialVoters(p *Proposal) (list []peer) {
	for _, f := range p.InitialVoters {
		if f.Directory == c.self() {
			continue
		}
		at := peer{Directory: f.Directory, NodeID: f.NodeID, Internal: f.Internal}
		if known, ok := c.peer(f.Directory); ok {
			at.Internal = known.Internal
		}
		list = append(list, at)
	}
	return list
}

func (c *core) peer(d DirectoryID) (peer, bool) {
	i, ok := slices.BinarySearchFunc(c.peers, d, func(p peer, d DirectoryID) int { return cmp.Compare(p.Directory, d) })
	if !ok {
		return peer{}, false
	}
	return c.peers[i], true
}
