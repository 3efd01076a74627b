package quorum

import (
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Limits and timeouts for the choice of voters; times are in milliseconds.
const (
	// maxVoters is the maximum number of voters. All other nodes replicate the metadata log as learners.
	maxVoters = 5
	// minVotersWithControllers is the minimum number of voters in a cluster with dedicated controllers. If there are fewer
	// dedicated controllers than that, brokers fill the remaining places. Three voters tolerate one failure; a single
	// voter tolerates none.
	minVotersWithControllers = 3
	// voterLiveMillis is how long a member counts as live after its last message. A live member sends a message every 100
	// ms, in response to Raft's heartbeats.
	voterLiveMillis = 1_500
	// caughtUpEntries is how many entries a learner may be behind the leader and still be promoted.
	caughtUpEntries = 64
	// steadyMillis is how long a learner must have been live and caught up before it is promoted.
	steadyMillis = 2_000
	// deadVoterMillis is how long a voter must be unresponsive before a learner replaces it.
	deadVoterMillis = 30_000
	// deadVotersMillis is how long two of five voters must be unresponsive before they are demoted even without a
	// replacement.
	deadVotersMillis = 120_000
	// evenVotersMillis is how long the controller waits for an additional voter when the number of voters is even. After
	// that, it demotes a voter.
	evenVotersMillis = 10_000
	// unregisteredMillis is how long a voter or learner stays in the quorum after its broker was unregistered.
	unregisteredMillis = 10_000
	// unknownMillis is used instead of unregisteredMillis if this controller has never seen a registration for the node.
	// It is longer because the node may be about to register.
	unknownMillis = 120_000
	// changeRetryMillis is how long the controller waits for a change to take effect before it proposes the change again.
	changeRetryMillis = 2_000
)

// voterWatch tracks the quorum's members for the controller. Times are on the supervisor's clock (supervisor.at).
type voterWatch struct {
	members    map[int32]*memberWatch
	evenSince  int64       // when the number of voters became even, or 0 while it is odd
	proposed   VoterChange // the last change that was proposed, at the time proposedAt
	proposedAt int64
	// canTransferLeader is set if another voter could become the controller.
	canTransferLeader bool
	// awaitingThird holds both voters while a learner is about to become the third, as after a broker was replaced. The
	// quorum would stop with either of them.
	awaitingThird []int32

	// quorum is the state at the latest update. For founder and lastThree, see voteHandover.
	quorum    Quorum
	founder   int32
	lastThree []int32
}

// memberWatch is the observed state of a voter or learner.
type memberWatch struct {
	contact      int64  // time of the member's last message while it was caught up or making progress
	match        uint64 // the last log index that the member had at the previous update
	steadySince  int64  // when the member became live and caught up, or 0 while it isn't
	missingSince int64  // when its broker became unregistered, or 0 while it is registered
	seen         bool   // set once this controller has seen the member's broker registered
}

func (w *voterWatch) begin(at int64) {
	w.members, w.proposedAt = map[int32]*memberWatch{}, at-changeRetryMillis
}

// update refreshes the state of all members.
func (w *voterWatch) update(s *supervisor, now int64, img *metadata.Image, q Quorum) {
	w.quorum = q
	present := map[int32]bool{}
	for _, id := range slices.Concat(q.Voters, q.Learners) {
		present[id] = true
		m := w.members[id]
		if m == nil {
			m = &memberWatch{contact: s.at}
			w.members[id] = m
		}
		m.updateProgress(s, now, q, id)
		m.updateRegistration(s.at, img.Broker(id) != nil || img.Controller(id) != nil)
	}
	for id := range w.members {
		if !present[id] {
			delete(w.members, id)
		}
	}

	switch {
	case len(q.Voters)%2 == 1:
		w.evenSince = 0
	case w.evenSince == 0:
		w.evenSince = s.at
	}
	w.canTransferLeader = w.successor(s, img, q) >= 0

	w.awaitingThird = nil
	mayVoteSoon := func(id int32) bool {
		m := w.member(s, img, q, id)
		return m.live && m.serves && m.pin != metadata.VoterRemoved
	}
	if len(q.Voters) == 2 && slices.ContainsFunc(q.Learners, mayVoteSoon) {
		w.awaitingThird = slices.Clone(q.Voters)
	}
}

// updateProgress records whether the member with an ID is live and caught up.
func (m *memberWatch) updateProgress(s *supervisor, now int64, q Quorum, id int32) {
	p := q.Progress[id]
	heard := p.LastContactMillis != 0

	// A node whose disk hangs still responds to heartbeats. So a node that lags counts as live only if it is making
	// progress.
	keepsUp := int64(p.Match) >= q.HighWatermark || p.Match > m.match
	if heard && keepsUp {
		m.contact = max(m.contact, s.at-max(now-p.LastContactMillis, 0))
	}
	if id == s.cfg.NodeID {
		m.contact = s.at
	}
	m.match = p.Match

	live := heard && s.at-m.contact < voterLiveMillis
	caughtUp := int64(p.Match)+caughtUpEntries >= q.LogEndOffset
	switch {
	case !live || !caughtUp:
		m.steadySince = 0
	case m.steadySince == 0:
		m.steadySince = s.at
	}
}

func (m *memberWatch) updateRegistration(at int64, registered bool) {
	switch {
	case registered:
		m.seen = true
		m.missingSince = 0
	case m.missingSince == 0:
		m.missingSince = at
	}
}

// next returns the voter change to make now, if any, and when to check again (0 for no particular time). Changes are
// made one at a time.
func (w *voterWatch) next(s *supervisor, img *metadata.Image, q Quorum) (change *VoterChange, wake int64) {
	c, ok := w.choose(s, img, q)
	if !ok {
		return nil, 0
	}
	if retryAt := w.proposedAt + changeRetryMillis; c == w.proposed && s.at < retryAt {
		return nil, retryAt
	}
	w.proposed, w.proposedAt = c, s.at
	return &c, 0
}

// quorumMember holds the properties of a voter or learner that the rules in choose depend on.
type quorumMember struct {
	id int32
	// self is set for this node, the active controller.
	self       bool
	live       bool
	steady     bool // live and caught up for steadyMillis
	serves     bool // the member is an active broker or a dedicated controller
	idleMillis int64
	match      uint64
	draining   bool
	// standIn is set for a broker in a cluster with dedicated controllers, which are preferred as voters.
	standIn bool
	rack    string
	pin     metadata.VoterPin
}

// WantedVoters returns how many of a cluster's nodes should vote, regardless of racks. controllers is how many of the
// nodes are dedicated controllers.
func WantedVoters(nodes, controllers int) int {
	if controllers > 0 {
		nodes = min(nodes, max(controllers, minVotersWithControllers))
	}
	voters := min(nodes, maxVoters)
	return voters - (1 - voters%2)
}

// unregistered reports whether a member has been without a registration for long enough to be removed.
func (w *voterWatch) unregistered(s *supervisor, id int32) bool {
	m := w.members[id]
	timeout := int64(unknownMillis)
	if m.seen {
		timeout = unregisteredMillis
	}
	return m.missingSince != 0 && s.at-m.missingSince >= timeout
}

// removeUnregistered returns a change that removes a member that is no longer registered, if there is one.
func (w *voterWatch) removeUnregistered(s *supervisor, q Quorum, c voterChoice) (VoterChange, bool) {
	for _, id := range slices.Concat(q.Voters, q.Learners) {
		isLearner := slices.Contains(q.Learners, id)
		if id != s.cfg.NodeID && w.unregistered(s, id) && (isLearner || c.without(id).hasLiveMajority()) {
			return VoterChange{Kind: removeVoter, Node: id}, true
		}
	}
	return VoterChange{}, false
}

// member returns the quorumMember for a voter or learner.
func (w *voterWatch) member(s *supervisor, img *metadata.Image, q Quorum, id int32) quorumMember {
	m := w.members[id]
	r := quorumMember{id: id, self: id == s.cfg.NodeID, idleMillis: s.at - m.contact, match: q.Progress[id].Match}
	r.rack, r.pin = rackOf(img, id), img.VoterPin(id)
	r.live = r.idleMillis < voterLiveMillis
	r.steady = m.steadySince != 0 && s.at-m.steadySince >= steadyMillis
	if b := img.Broker(id); b != nil {
		r.serves, r.draining = !b.Fenced && !b.Draining, b.Draining
		r.standIn = len(img.Controllers()) > 0
	} else {
		r.serves = img.Controller(id) != nil
	}
	return r
}

// successor returns the voter that takes over from this controller, or -1 if there is none. Among the live voters that
// will remain voters, it prefers a dedicated controller, then the one that is furthest ahead.
func (w *voterWatch) successor(s *supervisor, img *metadata.Image, q Quorum) int32 {
	best := quorumMember{id: -1}
	for _, id := range q.Voters {
		m := w.member(s, img, q, id)
		wasUnregistered := w.members[id].seen && w.members[id].missingSince != 0
		leaving := m.draining || m.pin == metadata.VoterRemoved || wasUnregistered
		if m.self || !m.live || leaving || q.Progress[id].LastContactMillis == 0 {
			continue
		}

		order := cmp.Or(compareBools(m.standIn, best.standIn), cmp.Compare(best.match, m.match), cmp.Compare(m.id, best.id))
		if best.id < 0 || order < 0 {
			best = m
		}
	}
	return best.id
}

const (
	// addLearner adds a node that replicates the metadata log without voting.
	addLearner voterChangeKind = iota
	// promoteVoter makes a learner a voter.
	promoteVoter
	// demoteVoter makes a voter a learner.
	demoteVoter
	// removeVoter removes a voter or learner from the quorum.
	removeVoter
	// transferLeader makes another voter the leader. The members stay the same.
	transferLeader
)

// voterChangeKind is the type of a VoterChange.
type voterChangeKind int8

func (k voterChangeKind) String() string {
	switch k {
	case addLearner:
		return "add"
	case promoteVoter:
		return "promote"
	case demoteVoter:
		return "demote"
	case removeVoter:
		return "remove"
	case transferLeader:
		return "transfer leadership to"
	default:
		return "unknown change of"
	}
}

// VoterChange is a membership change or leadership transfer in the quorum. Changes are made one at a time.
type VoterChange struct {
	Kind voterChangeKind
	Node int32
}
