package quorum

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Timing of a fast election, in milliseconds. A fast election is one that does not wait for Raft's timers.
const (
	// fastElectionDelayMillis is how long the first voter waits before it campaigns, so that the other voters also detect
	// that the controller's process has exited.
	fastElectionDelayMillis = 10
	// electionTurnMillis is the additional delay of each further voter, so that the voters campaign one after another.
	electionTurnMillis = 60
	// electionRetryMillis is the interval between a voter's attempts.
	electionRetryMillis = 150
	// maxFastElectionTries is how many attempts a voter makes before it falls back to Raft's election timeout.
	maxFastElectionTries = 8
	// fastElectionCooldownMillis is the minimum time between a failed fast election and the next one.
	fastElectionCooldownMillis = 2_000
	// staleMessageMillis is how long messages from a process may still arrive after its exit was reported.
	staleMessageMillis = 100
	// exitMemoryMillis is how recent a process exit must be for a new controller to act on it. Older exits are assumed to
	// have been handled by the previous controller.
	exitMemoryMillis = 2_000
)

// peerTracker tracks, on every node, which other processes have exited and which brokers' heartbeats the controller
// reports as overdue. This lets a voter campaign as soon as the controller's process exits, rather than after Raft's
// election timeout. It also lets a new controller fence those brokers without waiting for a full session timeout.
//
// Campaigning is harmless if the exit report is false: a voter that still hears from its leader rejects the pre-vote,
// and the term stays the same. Every voter forgets the leader when the exit is reported, because a voter that knows a
// leader withholds its vote for an election timeout. If the leader is still alive, its next message makes the voter
// follow it again. Voters campaign in the order of their IDs, to avoid a split vote.
type peerTracker struct {
	self int32
	// leader is the last known leader, or -1.
	leader      int32
	leaderHeard int64 // time of the leader's last message
	// exits holds the nodes whose process has exited, by ID.
	exits map[int32]reportedExit
	// overdue holds the brokers whose heartbeats the controller reports as overdue.
	overdue  map[int32]lastContact
	election *fastElection // nil if no fast election is in progress
	// holdUntil is the earliest time to campaign again. It is set after this node's disk was slow to store a vote.
	holdUntil   int64
	abandonedAt int64 // when a fast election was last abandoned
}

// lastContact is the time at which the active controller last heard from a broker, and that broker's epoch (0 if
// unknown).
type lastContact struct{ at, epoch int64 }

// reportedExit is a ProcessExit with the time at which it was reported.
type reportedExit struct {
	exit  ProcessExit
	at    int64
	index uint64 // metadata index when the exit was reported; a later registration is from a new process
}

// fastElection is an election that does not wait for Raft's timers.
type fastElection struct {
	lost  int32 // the controller that has exited, or -1 if none is known
	since int64
	turn  int64 // how many voters campaign before this one
	tries int
	// next is when to try again.
	next     int64
	split    bool  // this node was still a candidate at its next attempt, so the vote is probably split
	forgotAt int64 // when ForgetLeader was last called, or 0
}

// electionStep lists the Raft calls that the Member must make, in field order.
type electionStep struct {
	// Forget requests a call of RawNode.ForgetLeader.
	Forget bool
	// Campaign requests a call of RawNode.Campaign.
	Campaign bool
	// WakeAt is when to call Due again, or 0 if only an event requires a call.
	WakeAt int64
}

func newPeerTracker(self int32) *peerTracker {
	return &peerTracker{self: self, leader: -1, exits: map[int32]reportedExit{}, overdue: map[int32]lastContact{},
		abandonedAt: -fastElectionCooldownMillis}
}

// recordMessage records a message from another node. The leads parameter is true if that node is the quorum leader, as
// far as this node knows.
func (p *peerTracker) recordMessage(now int64, node int32, leads bool) {
	if leads {
		p.leader, p.leaderHeard = node, now
	}
	if l, lost := p.exits[node]; lost && now-l.at >= staleMessageMillis {
		delete(p.exits, node)
		if p.election != nil && p.election.lost == node {
			p.election = nil // the exit report was false
		}
	}
}

// recordOverdue records the overdue brokers from a heartbeat response.
func (p *peerTracker) recordOverdue(now int64, list []OverdueBroker) {
	clear(p.overdue)
	for _, s := range list {
		p.overdue[s.BrokerID] = lastContact{now - s.Millis, s.BrokerEpoch}
	}
}

// hasExited reports whether a node's process has exited and, according to img, no new process has registered since.
func (p *peerTracker) hasExited(node int32, img *metadata.Image) bool {
	report, reported := p.exits[node]
	if !reported || !report.exit.MatchesRegistration(img) {
		return false
	}
	b := img.Broker(node)
	return b == nil || uint64(b.Epoch) <= report.index
}

// onLost handles the exit of a node's process. img and q are this node's view of the metadata and the quorum.
func (p *peerTracker) onLost(now int64, exit ProcessExit, img *metadata.Image, q Quorum) electionStep {
	node := exit.Node
	if node == p.self {
		return electionStep{}
	}
	p.exits[node] = reportedExit{exit: exit, at: now, index: img.Index}

	alreadyElecting := p.election != nil && p.election.lost == node
	if node == q.LeaderID && slices.Contains(q.Voters, p.self) && !alreadyElecting {
		turn := p.campaignRank(img, q)
		p.election = &fastElection{lost: node, since: now, turn: turn,
			next: now + fastElectionDelayMillis + turn*electionTurnMillis}
	}
	return p.Due(now, q, false)
}

// campaignRank returns how many voters campaign before this one.
func (p *peerTracker) campaignRank(img *metadata.Image, q Quorum) (turn int64) {
	for _, id := range q.Voters {
		if id < p.self && !p.hasExited(id, img) {
			turn++
		}
	}
	return turn
}

// onCandidacy is called when this node has become a candidate through Raft's timeout and there is a competing
// candidate. The candidates then campaign once more, in the order of their IDs, rather than waiting for another
// election timeout.
func (p *peerTracker) onCandidacy(now int64, img *metadata.Image, q Quorum) electionStep {
	if p.election != nil || now-p.abandonedAt < fastElectionCooldownMillis {
		return electionStep{}
	}
	turn := p.campaignRank(img, q)
	p.election = &fastElection{lost: -1, since: now, turn: turn, split: true, tries: maxFastElectionTries - 1,
		next: now + electionRetryMillis + turn*electionTurnMillis}
	return electionStep{WakeAt: p.election.next}
}

// voteStored records that storing a term or vote took the given number of milliseconds. If that is a long time, the
// other voters are probably slow too, so the next attempt is delayed to give them time.
func (p *peerTracker) voteStored(now, took int64) {
	if took >= electionTurnMillis {
		p.holdUntil = now + took
	}
}

// onStart is called when all voters start at the same moment. It returns when to call Due.
func (p *peerTracker) onStart(now int64, img *metadata.Image, q Quorum) (at int64) {
	turn := p.campaignRank(img, q)
	p.election = &fastElection{lost: -1, since: now, turn: turn, next: now + turn*electionTurnMillis}
	return max(p.election.next, 1)
}

// Due returns the Raft calls that are due.
//
// candidate is set if this node has already won the pre-vote (raft.StateCandidate). In that case one attempt is
// skipped, since votes may be in flight, and the next one is scheduled by the node's rank among the voters. If the node
// is still a candidate then, the vote is probably split, and the node campaigns one last time.
func (p *peerTracker) Due(now int64, q Quorum, candidate bool) (step electionStep) {
	e := p.election
	if e == nil {
		return step
	}
	hasLeader := q.LeaderID >= 0
	newLeader := hasLeader && q.LeaderID != e.lost
	if newLeader || !slices.Contains(q.Voters, p.self) {
		p.election = nil
		return step
	}

	// A message that the leader sent before it exited makes Raft follow that leader again. So keep calling ForgetLeader
	// until no such message can arrive any more.
	staleMessagesPossible := now-e.since <= staleMessageMillis
	if hasLeader && (e.forgotAt == 0 || staleMessagesPossible || now >= e.next) {
		step.Forget = true
		e.forgotAt = max(now, 1)
	}

	if p.holdUntil > e.since {
		e.next = max(e.next, p.holdUntil+e.turn*electionTurnMillis)
	}
	if now < e.next {
		step.WakeAt = e.next
		return step
	}

	step.Campaign = !candidate || e.split
	e.tries++
	retriesSplitVote := candidate && e.split
	if retriesSplitVote || e.tries >= maxFastElectionTries {
		p.election = nil
		p.abandonedAt = now
		return step
	}

	if candidate {
		e.split = true
		e.next = now + (e.turn+1)*electionTurnMillis
	} else {
		e.next = now + electionRetryMillis
	}
	step.WakeAt = e.next
	return step
}

// takeover returns the initial state for a new supervisor on this node: the overdue brokers, and those whose process
// has exited. img is the latest image.
func (p *peerTracker) takeover(now int64, img *metadata.Image) (overdue []OverdueBroker, lost []int32) {
	for _, id := range slices.Sorted(maps.Keys(p.overdue)) {
		if last := p.overdue[id]; id != p.leader {
			overdue = append(overdue, OverdueBroker{BrokerID: id, BrokerEpoch: last.epoch, Millis: max(now-last.at, 0)})
		}
	}
	if p.leader >= 0 && p.leader != p.self {
		overdue = append(overdue, OverdueBroker{BrokerID: p.leader, Millis: max(now-p.leaderHeard, 0)})
	}
	for _, id := range slices.Sorted(maps.Keys(p.exits)) {
		if p.hasExited(id, img) && now-p.exits[id].at < exitMemoryMillis {
			lost = append(lost, id)
		}
	}
	return overdue, lost
}
