package quorum

import (
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// voterChoice is the input for one decision about the voters.
type voterChoice struct {
	img    *metadata.Image
	voters []quorumMember
	// ready are the learners that could be promoted now.
	ready  []quorumMember
	wanted int
}

// choose returns the next change of the quorum, by these rules:
//
//   - The number of voters is odd, at most maxVoters, and otherwise as large as the registered nodes allow. In a
//     two-node cluster only one node votes, because with two voters the loss of either would stop the quorum.
//   - No rack holds a majority of the voters, if the racks allow it. Three voters that meet this rule are preferred to
//     five that don't.
//   - Dedicated controllers are preferred. Brokers vote only to bring the number of voters up to
//     minVotersWithControllers, and are replaced by controllers that register later.
//   - An operator's decision to add or remove a voter (metadata.VoterPin) overrides the three rules above.
//   - A learner is promoted once it is caught up and stable. If that makes the number of voters even, a second learner
//     must also be ready for promotion.
//   - A voter that is down for deadVoterMillis is replaced by a learner. If two of five voters are down for
//     deadVotersMillis, they are demoted even without a replacement.
//   - A voter that was unregistered is removed.
//   - If the brokers' VotePolicy allows it, the votes follow brokers that stop cleanly and return (voteHandover).
//   - No change leaves fewer live voters than a majority.
//   - An active controller that is shutting down, unregistered or about to be demoted transfers leadership to another
//     voter.
func (w *voterWatch) choose(s *supervisor, img *metadata.Image, q Quorum) (VoterChange, bool) {
	c := w.newChoice(s, img, q)
	if change, ok := w.removeUnregistered(s, q, c); ok {
		return change, true
	}
	if change, ok := w.handoverStep(s, img, c); ok {
		return change, true
	}
	if w.mustResign(s, img) {
		if successor := w.successor(s, img, q); successor >= 0 {
			return VoterChange{Kind: transferLeader, Node: successor}, true
		}
	}
	if change, ok := c.applyPins(); ok {
		return change, true
	}
	if len(c.voters)%2 == 0 {
		return c.makeOdd(s.at-w.evenSince >= evenVotersMillis)
	}
	if change, ok := c.improve(); ok {
		return change, true
	}
	// If this node is a broker and a dedicated controller is ready to replace it as a voter, this node must be demoted.
	// The leader cannot demote itself, so it first transfers leadership to another voter.
	if next, ok := c.bestLearner(); ok && !next.standIn && w.member(s, img, q, s.cfg.NodeID).standIn {
		if successor := w.successor(s, img, q); successor >= 0 && img.Broker(successor) == nil {
			return VoterChange{Kind: transferLeader, Node: successor}, true
		}
	}
	return VoterChange{}, false
}

func (w *voterWatch) newChoice(s *supervisor, img *metadata.Image, q Quorum) voterChoice {
	c := voterChoice{img: img}
	for _, id := range q.Voters {
		c.voters = append(c.voters, w.member(s, img, q, id))
	}
	for _, id := range q.Learners {
		if m := w.member(s, img, q, id); m.steady && m.serves && m.pin != metadata.VoterRemoved {
			c.ready = append(c.ready, m)
		}
	}
	// A registered node counts even if it is not a learner yet: it may be waiting for the removal of the voter that it
	// replaces.
	nodes := slices.Concat(q.Voters, registeredNodes(img))
	slices.Sort(nodes)
	c.wanted = WantedVotersOf(img, slices.Compact(nodes))
	return c
}

// mustResign reports whether this controller should transfer leadership to another voter.
func (w *voterWatch) mustResign(s *supervisor, img *metadata.Image) bool {
	id := s.cfg.NodeID
	if self := img.Broker(id); self != nil && self.Draining && !self.Fenced {
		b := s.brokers[id]
		return b.wantDrain && s.drained(img, id, b)
	}
	if img.VoterPin(id) == metadata.VoterRemoved {
		return true
	}
	m := w.members[id]
	return m != nil && m.seen && w.unregistered(s, id)
}

// applyPins returns the next change that an operator has requested.
func (c voterChoice) applyPins() (VoterChange, bool) {
	for _, m := range c.ready {
		if m.pin == metadata.VoterAdded {
			return c.promote(m)
		}
	}
	return c.demote(func(m quorumMember) bool { return m.pin == metadata.VoterRemoved })
}

// makeOdd returns the next change when the number of voters is even. The overdue parameter is set if the number has
// been even for at least evenVotersMillis.
func (c voterChoice) makeOdd(overdue bool) (VoterChange, bool) {
	next, ok := c.bestLearner()
	switch {
	case c.downFor(deadVoterMillis) > 0:
		return c.demote(isDead)
	case len(c.voters) < c.wanted && ok && !c.worseWith(next):
		return c.promote(next)
	case len(c.voters) > c.wanted || overdue:
		return c.demote(isUnpinned)
	}
	return VoterChange{}, false
}

// improve returns the next change when the number of voters is odd. If that change is a promotion, makeOdd later
// restores an odd number.
func (c voterChoice) improve() (VoterChange, bool) {
	next, ok := c.bestLearner()
	if len(c.voters) > c.wanted {
		if change, ok := c.demote(isUnpinned); ok {
			return change, true
		}
	}
	switch {
	case ok && (c.canGrow(next) || c.downFor(deadVoterMillis) > 0 || c.replacesBrokerVoter(next) || c.spreadsBetter(next)):
		return c.promote(next)
	case len(c.voters) >= maxVoters && c.downFor(deadVotersMillis) > 1:
		return c.demote(isDead)
	}
	return VoterChange{}, false
}

func isDead(m quorumMember) bool     { return m.idleMillis >= deadVoterMillis }
func isUnpinned(m quorumMember) bool { return m.pin != metadata.VoterAdded }

// downFor counts the voters that have been unresponsive for at least millis.
func (c voterChoice) downFor(millis int64) (n int) {
	for _, m := range c.voters {
		if m.idleMillis >= millis {
			n++
		}
	}
	return n
}

// canGrow reports whether to add two voters, starting with the given learner.
func (c voterChoice) canGrow(next quorumMember) bool {
	grown := c.with(next)
	second, ok := grown.bestLearner()
	return len(c.voters) < c.wanted && ok && (c.criticalVoters() > 0 || grown.with(second).criticalVoters() == 0)
}

// replacesBrokerVoter reports whether the given learner is a dedicated controller that can replace a broker as a voter.
func (c voterChoice) replacesBrokerVoter(next quorumMember) bool {
	return !next.standIn &&
		slices.ContainsFunc(c.voters, func(m quorumMember) bool { return m.standIn && !m.self && isUnpinned(m) })
}

// spreadsBetter reports whether replacing a voter with the given learner reduces the number of voters in a rack that
// holds a majority.
func (c voterChoice) spreadsBetter(next quorumMember) bool {
	if _, avoidable := MajorityRack(c.img, c.voterIDs()); !avoidable {
		return false
	}
	grown := c.with(next)
	change, ok := grown.demote(isUnpinned)
	return ok && grown.without(change.Node).criticalVoters() < c.criticalVoters()
}

// worseWith reports whether the given learner is a bad choice for making the number of voters odd: promoting it would
// give one rack a majority of the voters, and demoting a voter would avoid that.
func (c voterChoice) worseWith(next quorumMember) bool {
	change, ok := c.demote(isUnpinned)
	return ok && c.with(next).criticalVoters() > 0 && c.without(change.Node).criticalVoters() == 0 && len(c.voters) > 2
}

// criticalVoters returns the number of voters in the rack whose loss would stop the quorum, or 0 if there is no such
// rack.
func (c voterChoice) criticalVoters() int {
	_, count := criticalRack(c.img, c.voterIDs())
	return count
}

func (c voterChoice) voterIDs() (ids []int32) {
	for _, m := range c.voters {
		ids = append(ids, m.id)
	}
	return ids
}

// with returns the voterChoice as it would be after a learner's promotion.
func (c voterChoice) with(learner quorumMember) voterChoice {
	c.voters = append(slices.Clone(c.voters), learner)
	c.ready = slices.DeleteFunc(slices.Clone(c.ready), func(m quorumMember) bool { return m.id == learner.id })
	return c
}

// without returns the voterChoice as it would be after a voter's demotion.
func (c voterChoice) without(voter int32) voterChoice {
	c.voters = slices.DeleteFunc(slices.Clone(c.voters), func(m quorumMember) bool { return m.id == voter })
	return c
}

// hasLiveMajority reports whether a majority of the voters is live.
func (c voterChoice) hasLiveMajority() bool {
	return 2*(len(c.voters)-c.downFor(voterLiveMillis)) > len(c.voters)
}

// bestLearner returns the learner to promote first. It prefers dedicated controllers, then learners in the rack with
// the fewest voters, then the learner whose log is furthest ahead.
func (c voterChoice) bestLearner() (quorumMember, bool) {
	if len(c.ready) == 0 {
		return quorumMember{}, false
	}
	var staying []int32
	for _, m := range c.voters {
		if !isDead(m) {
			staying = append(staying, m.id)
		}
	}
	votes := rackCounts(c.img, staying)
	return slices.MinFunc(c.ready, func(a, b quorumMember) int {
		return cmp.Or(compareBools(a.standIn, b.standIn), cmp.Compare(votes[a.rack], votes[b.rack]),
			cmp.Compare(b.match, a.match), cmp.Compare(a.id, b.id))
	}), true
}

func (c voterChoice) promote(learner quorumMember) (VoterChange, bool) {
	return VoterChange{Kind: promoteVoter, Node: learner.id}, c.with(learner).hasLiveMajority()
}

// demote returns a change that demotes a voter. It considers the voters that the allowed predicate accepts, except the
// active controller, and prefers them in this order: the voter that has been unresponsive the longest, a voter in
// controlled shutdown, a fenced voter, a broker that substitutes for a dedicated controller, a voter in the rack with
// the most voters, the voter whose log is furthest behind.
func (c voterChoice) demote(allowed func(quorumMember) bool) (VoterChange, bool) {
	candidates := slices.DeleteFunc(slices.Clone(c.voters), func(m quorumMember) bool {
		return m.self || !allowed(m) || !c.without(m.id).hasLiveMajority()
	})
	if len(candidates) == 0 {
		return VoterChange{}, false
	}
	votes := rackCounts(c.img, c.voterIDs())
	m := slices.MinFunc(candidates, func(a, b quorumMember) int {
		if !a.live && !b.live {
			return cmp.Or(cmp.Compare(b.idleMillis, a.idleMillis), cmp.Compare(b.id, a.id))
		}
		return cmp.Or(compareBools(a.live, b.live), compareBools(b.draining, a.draining), compareBools(a.serves, b.serves),
			compareBools(b.standIn, a.standIn), cmp.Compare(votes[b.rack], votes[a.rack]), cmp.Compare(a.match, b.match),
			cmp.Compare(b.id, a.id))
	})
	return VoterChange{Kind: demoteVoter, Node: m.id}, true
}

// compareBools orders false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
