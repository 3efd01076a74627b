package formation

import (
	"cmp"
	"fmt"
	"slices"
)

// Times of the core, in milliseconds.
const (
	// settleMillis is how long the candidates must have stayed the same before they are proposed, so that one that
	// starts a little later is included.
	settleMillis = 400
	// listenMillis is how long a founder that may have lost its data listens for its former cluster. Nodes that reach
	// none of their addresses to join try them several times within it.
	listenMillis = 1_200
	// retryMillis is how long to wait after a response or a timeout before the next request to the same node.
	retryMillis = 300
	// collectMillis is how long a proposer waits for promises before it abandons its proposal.
	collectMillis = 5_000
	// proposalBackoffMillis is how long a proposer waits after it abandoned a proposal before it makes the next one.
	proposalBackoffMillis = 1_000
	// decisionTimeoutMillis is how long a member waits for its proposer's decision before it queries it.
	decisionTimeoutMillis = 1_500
	// goneMillis is how long the proposer must have been unreachable before members may drop their promises.
	goneMillis = 10_000
	// joinMillis is the backoff between two join requests; it doubles up to maxJoinMillis.
	joinMillis    = 200
	maxJoinMillis = 3_000
	// refusedMillis is how long a node retries after it was rejected: the cluster may not know yet that the earlier
	// owner of the node id is gone.
	refusedMillis = 6_000
	// foreignMillis is how long a node with data waits for its own cluster if it discovers only others.
	foreignMillis = 3_000
	// duplicateWaitMillis is how long a node with data keeps listening after it discovers its own cluster: another process
	// with its identity may be the last one that it discovers.
	duplicateWaitMillis = 100
	// logIntervalMillis is how often the log repeats what the node waits for.
	logIntervalMillis = 15_000
)

// peer is another node, as known from gossip.
type peer struct {
	Directory DirectoryID
	NodeID    int32 // -1: none yet
	ClusterID string
	Formed    bool
	Expect    int
	Internal  string
}

// state is what a node remembers on disk.
type state struct {
	Version   int         `json:"version"`
	Directory DirectoryID `json:"directory"`
	// Seen is the latest ballot that this node has promised to or rejected.
	Seen     Ballot    `json:"seen"`
	Promised *Proposal `json:"promised,omitempty"`
	// Decided: this node proposed Promised, and all members have promised. Released: this node permanently rejects
	// Promised.
	Decided  bool    `json:"decided,omitempty"`
	Released bool    `json:"released,omitempty"`
	Formed   *Formed `json:"formed,omitempty"`
}

// coreConfig configures a core.
type coreConfig struct {
	state     state
	nodeID    int32  // configured node id, -1: any
	clusterID string // configured cluster, empty: any
	internal  string
	expect    int
	// withData: the node resumes as state.Formed, unless another running process has that identity.
	withData bool
	// listens: the node waits for listenMillis before it proposes a cluster.
	listens bool
	// ranBefore: the node has lost its metadata log. It may only join a cluster.
	ranBefore bool
	// newClusterID returns a random id for a new cluster.
	newClusterID func() string
}

// core decides who this node is.
type core struct {
	cfg   coreConfig
	state state
	peers []peer // by directory

	out     output
	lastID  uint64
	open    map[uint64]sent
	decided bool

	// For the proposer: the members that have promised, those that are formed, and those that rejected it.
	promised, accepted, vetoed map[DirectoryID]bool
	// began is when this node promised itself to the current proposal.
	began           int64
	notBefore       int64 // no proposal of this node before this time
	candidates      []DirectoryID
	candidatesSince int64
	// For a member: when it last heard from the proposer, and which members will never be formed by the proposal.
	heard int64
	never map[DirectoryID]bool
	// nextAsk is when a node may be asked again.
	nextAsk map[DirectoryID]int64

	joinAt, joinBackoff int64
	joinTurn            int
	refusedSince        int64 // when the cluster first rejected this node; 0: it hasn't
	started             int64
	tried               bool
	loggedAt            int64
	lastLogged          string
	ownSince            int64 // when a node with data first heard of its own cluster; 0: it hasn't
	// checked are the members with this node's identity that were asked who they are, and aren't another process of it.
	checked map[DirectoryID]bool
}

// sent is a request that is waiting for its response.
type sent struct {
	kind     Kind
	to       peer
	ballot   Ballot
	releases bool
}

// call is a request to send; its response is passed to answered.
type call struct {
	id      uint64
	address string
	request request
}

// output is what the shell has to do: first store the state, if it changed, then send the calls and log the lines.
type output struct {
	store bool
	calls []call
	lines []string
	// wakeAt is when tick has to be called next, in milliseconds.
	wakeAt int64
	// done is this node's identity; refused is why it cannot start.
	done    *Formed
	refused string
}

func newCore(cfg coreConfig, now int64) *core {
	c := &core{cfg: cfg, state: cfg.state, open: map[uint64]sent{}, started: now, joinBackoff: joinMillis, heard: now,
		began: now, checked: map[DirectoryID]bool{}}
	c.resetProposalState()
	return c
}

// resetProposalState resets everything that belongs to a single proposal.
func (c *core) resetProposalState() {
	c.promised, c.accepted, c.vetoed, c.never = map[DirectoryID]bool{}, map[DirectoryID]bool{}, map[DirectoryID]bool{},
		map[DirectoryID]bool{}
	c.nextAsk = map[DirectoryID]int64{}
}

// take returns the output and resets it.
func (c *core) take() output {
	o := c.out
	c.out = output{}
	return o
}

func (c *core) self() DirectoryID { return c.state.Directory }

func (c *core) logf(format string, args ...any) {
	c.out.lines = append(c.out.lines, fmt.Sprintf(format, args...))
}

// waiting logs what the node waits for: when that changes, and every logIntervalMillis.
func (c *core) waiting(now int64, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	c.logThrottled(now, text, text)
}

// logThrottled logs a text, unless the last one was about the same thing and less than logIntervalMillis ago.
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

// members passes the nodes that gossip knows. tried is true if every address to join was tried once.
func (c *core) members(now int64, peers []peer, tried bool) {
	c.peers = slices.Clone(peers)
	slices.SortStableFunc(c.peers, func(a, b peer) int { return cmp.Compare(a.Directory, b.Directory) })
	c.tried = c.tried || tried
	c.step(now)
}

// step does whatever is due now.
func (c *core) step(now int64) {
	switch {
	case c.decided || c.out.refused != "":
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

func (c *core) refuse(format string, args ...any) {
	c.out.refused = fmt.Sprintf(format, args...)
}

// sendRequest sends a request to a node, unless another one is outstanding there or completed less than retryMillis
// ago.
func (c *core) sendRequest(now int64, to peer, r request) {
	for _, s := range c.open {
		if s.to.Directory == to.Directory {
			return
		}
	}
	if at := c.nextAsk[to.Directory]; now < at {
		c.wake(at)
		return
	}
	c.lastID++
	s := sent{kind: r.kind, to: to, releases: r.Release}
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
	if !ok || c.decided || c.out.refused != "" {
		return
	}
	c.nextAsk[s.to.Directory] = now + retryMillis
	switch s.kind {
	case kindJoin:
		c.onJoinResponse(now, s, a, failed)
	case kindWho:
		c.onWhoResponse(s, a, failed)
	default:
		// Responses about an earlier proposal are ignored.
		if p := c.state.Promised; p != nil && p.Ballot == s.ballot && !failed {
			c.onProposalResponse(now, s, a)
		}
	}
	c.step(now)
}

// others returns the other founders, at the addresses that gossip has for them now.
func (c *core) others(p *Proposal) (list []peer) {
	for _, f := range p.Founders {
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
