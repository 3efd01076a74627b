package quorum

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Times of an election that doesn't wait for Raft's own timers, in milliseconds.
const (
	// fastElectionDelayMillis is how long the first voter in line waits, so that the others hear the news, too.
	fastElectionDelayMillis = 10
	// electionTurnMillis is how long each further voter waits for the one before it.
	electionTurnMillis = 60
	// electionRetryMillis is how long after one try a voter tries again.
	electionRetryMillis = 150
	// maxFastElectionTries is how often a voter tries. After that it leaves the election to Raft's own timers.
	maxFastElectionTries = 8
	// fastElectionCooldownMillis is how long, after such tries failed, the next elections are left to Raft's own timers.
	fastElectionCooldownMillis = 2_000
	// staleMessageMillis is how long after the news that the leader is gone a message may still arrive that it sent before.
	staleMessageMillis = 100
	// exitMemoryMillis is how long the news that a process is gone matters to a new controller: the last controller has
	// acted on older news.
	exitMemoryMillis = 2_000
)

// peerTracker is what a node knows of the others whether it leads or not: whose process is gone, and whom the controller
// misses. With it a voter stands for election at once when the controller's process is gone, rather than after Raft's
// election timeout, and a new controller knows for whom not to wait.
//
// Standing for election does no harm if the news is false: a voter that still hears its leader refuses the pre-vote,
// and the term stays as it is. Every voter forgets the leader when it hears the news, since a voter that knows a leader
// refuses its vote for an election timeout. The leader's next message makes it follow again. Voters stand one after the
// other, by id, so that they don't split the votes.
type peerTracker struct {
	self int32
	// leader is the node that this node followed last; -1: none yet.
	leader      int32
	leaderHeard int64 // when leader was last heard of
	// losses has the nodes whose process is gone, by id.
	losses map[int32]loss
	// silent has the brokers that the controller misses, each with the time of its last sign.
	silent   map[int32]lastContact
	election *fastElection // nil: none
	// holdUntil is the earliest time to campaign again, after a vote took long to store.
	holdUntil int64
	leftAt    int64 // when such an election was last left to Raft's own timers
}

// lastContact is when the active controller last heard from a broker that was registered with epoch (0: unknown).
type lastContact struct{ at, epoch int64 }

// loss is the news that a node's process is gone.
type loss struct {
	exit  ProcessExit
	at    int64
	index uint64 // the metadata's index at that time: a broker that registered later is a new process
}

// haste is an election that doesn't wait for Raft's timers.
type fastElection struct {
	lost  int32 // the controller that is gone; -1: none is known to be gone
	since int64
	turn  int64 // how many voters stand before this one
	tries int
	// next is when to try again.
	next     int64
	split    bool  // a try was due while this node was still a candidate, so the votes seem to be split
	forgotAt int64 // when Raft was last told to forget the leader; 0: not yet
}

// electionStep says what the shell has to tell Raft, in this order.
type electionStep struct {
	// Forget: call RawNode.ForgetLeader.
	Forget bool
	// Campaign: call RawNode.Campaign.
	Campaign bool
	// WakeAt is when to call Due again; 0: not before something happens.
	WakeAt int64
}

func newPeerTracker(self int32) *peerTracker {
	return &peerTracker{self: self, leader: -1, losses: map[int32]loss{}, silent: map[int32]lastContact{},
		leftAt: -fastElectionCooldownMillis}
}

// heard says that a message of any kind arrived from another node. leads says that the node leads the quorum, as far as
// this node knows.
func (p *peerTracker) heard(now int64, node int32, leads bool) {
	if leads {
		p.leader, p.leaderHeard = node, now
	}
	if l, lost := p.losses[node]; lost && now-l.at >= staleMessageMillis {
		delete(p.losses, node)
		if p.election != nil && p.election.lost == node {
			p.election = nil // a false alarm
		}
	}
}

// misses takes the brokers that the controller misses from its answer to a heartbeat.
func (p *peerTracker) misses(now int64, list []Silence) {
	clear(p.silent)
	for _, s := range list {
		p.silent[s.BrokerID] = lastContact{now - s.Millis, s.BrokerEpoch}
	}
}

// gone reports whether a node's process is gone and, as img shows, no new one has registered since.
func (p *peerTracker) gone(node int32, img *metadata.Image) bool {
	l, lost := p.losses[node]
	b := img.Broker(node)
	return lost && l.exit.Concerns(img) && (b == nil || uint64(b.Epoch) <= l.index)
}

// onLost takes the news that a node's process is gone. img and q are the metadata and the quorum as this
// node knows them.
func (p *peerTracker) onLost(now int64, exit ProcessExit, img *metadata.Image, q Quorum) electionStep {
	node := exit.Node
	if node == p.self {
		return electionStep{}
	}
	p.losses[node] = loss{exit: exit, at: now, index: img.Index}
	if node == q.LeaderID && slices.Contains(q.Voters, p.self) && (p.election == nil || p.election.lost != node) {
		turn := p.turn(img, q)
		p.election = &fastElection{lost: node, since: now, turn: turn, next: now + fastElectionDelayMillis + turn*electionTurnMillis}
	}
	return p.Due(now, q, false)
}

// turn returns how many voters stand for election before this one.
func (p *peerTracker) turn(img *metadata.Image, q Quorum) (turn int64) {
	for _, id := range q.Voters {
		if id < p.self && !p.gone(id, img) {
			turn++
		}
	}
	return turn
}

// onCandidacy says that this node stands for election because it hears no leader, without any news. Another voter may do
// so at the same moment, which splits the votes. Then each stands once more in its turn, rather than after another
// election timeout.
func (p *peerTracker) onCandidacy(now int64, img *metadata.Image, q Quorum) electionStep {
	if p.election != nil || now-p.leftAt < fastElectionCooldownMillis {
		return electionStep{}
	}
	turn := p.turn(img, q)
	p.election = &fastElection{lost: -1, since: now, turn: turn, split: true, tries: maxFastElectionTries - 1,
		next: now + electionRetryMillis + turn*electionTurnMillis}
	return electionStep{WakeAt: p.election.next}
}

// voteStored reports that storing a term or vote took so many milliseconds. If that is long, the other voters probably
// need as long, and the next attempt waits for them.
func (p *peerTracker) voteStored(now, took int64) {
	if took >= electionTurnMillis {
		p.holdUntil = now + took
	}
}

// onStart says that all voters start at this moment. It returns when to call Due.
func (p *peerTracker) onStart(now int64, img *metadata.Image, q Quorum) (at int64) {
	turn := p.turn(img, q)
	p.election = &fastElection{lost: -1, since: now, turn: turn, next: now + turn*electionTurnMillis}
	return max(p.election.next, 1)
}

// Due returns what Raft has to do now. candidate says that this node already stands for election and has won the
// pre-vote (raft.StateCandidate). The first time it is left alone, since votes may be on their way. If it is still a
// candidate at the next try, the votes are split, and it campaigns once more in its turn. With more tries than that, a
// slow disk would never get its vote in.
func (p *peerTracker) Due(now int64, q Quorum, candidate bool) electionStep {
	h := p.election
	if h == nil {
		return electionStep{}
	}
	led := q.LeaderID >= 0
	if led && q.LeaderID != h.lost || !slices.Contains(q.Voters, p.self) {
		p.election = nil
		return electionStep{}
	}
	// A message that the lost leader sent before its end makes Raft follow it again. So forget the leader again, until no
	// such message can arrive any more.
	step := electionStep{Forget: led && (h.forgotAt == 0 || now-h.since <= staleMessageMillis || now >= h.next)}
	if step.Forget {
		h.forgotAt = max(now, 1)
	}
	if p.holdUntil > h.since {
		h.next = max(h.next, p.holdUntil+h.turn*electionTurnMillis)
	}
	if now >= h.next {
		step.Campaign = !candidate || h.split
		if h.tries++; h.tries >= maxFastElectionTries || candidate && h.split {
			p.election, p.leftAt = nil, now
			return step
		}
		h.next = now + electionRetryMillis
		if candidate {
			h.split, h.next = true, now+(h.turn+1)*electionTurnMillis
		}
	}
	step.WakeAt = h.next
	return step
}

// takeover returns what a new supervisor on this node begins with: who was silent, and whose process is gone. img is
// the newest image.
func (p *peerTracker) takeover(now int64, img *metadata.Image) (silent []Silence, lost []int32) {
	for _, id := range slices.Sorted(maps.Keys(p.silent)) {
		if last := p.silent[id]; id != p.leader {
			silent = append(silent, Silence{BrokerID: id, BrokerEpoch: last.epoch, Millis: max(now-last.at, 0)})
		}
	}
	if p.leader >= 0 && p.leader != p.self {
		silent = append(silent, Silence{BrokerID: p.leader, Millis: max(now-p.leaderHeard, 0)})
	}
	for _, id := range slices.Sorted(maps.Keys(p.losses)) {
		if p.gone(id, img) && now-p.losses[id].at < exitMemoryMillis {
			lost = append(lost, id)
		}
	}
	return silent, lost
}
