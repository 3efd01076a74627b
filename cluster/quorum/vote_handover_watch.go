package quorum

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// handoverDelayMillis is how long a broker's controlled shutdown lasts before its vote moves. Brokers that are stopped
// together get their signals at slightly different times, and their votes must stay where they are.
const handoverDelayMillis = 500

// handover returns the state of the quorum and the brokers' sessions for voteHandover. It has no members if an operator
// has chosen the voters, with pins or dedicated controllers.
func (w *voterWatch) handover(s *supervisor, img *metadata.Image) voteHandover {
	h := voteHandover{controller: s.cfg.NodeID, founder: w.founder, lastThree: w.lastThree}
	for _, id := range slices.Concat(w.quorum.Voters, w.quorum.Learners) {
		if img.VoterPin(id) != metadata.VoterAutomatic || img.Controller(id) != nil {
			return voteHandover{}
		}
		m := handoverMember{id: id, votes: slices.Contains(w.quorum.Voters, id)}
		if info := img.Broker(id); info != nil {
			m.presence, m.policy = s.presenceOf(info), s.brokers[id].votePolicy
		}
		h.members = append(h.members, m)
	}
	// This takes a pass over the partitions, and matters only if there is an heir.
	if _, ok := h.heir(); ok {
		h.underMinISR = allUnderMinISR(img)
	}
	return h
}

// allUnderMinISR reports whether there are partitions with a leader, and all of them have eligible leader replicas.
func allUnderMinISR(img *metadata.Image) (found bool) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				continue
			}
			if len(p.ELR) == 0 {
				return false
			}
			found = true
		}
	}
	return found
}

func (s *supervisor) presenceOf(info *metadata.BrokerInfo) presence {
	b := s.brokers[info.ID]
	switch {
	case info.Fenced || !b.heard || !s.alive(b) || b.mayStop:
		return absent
	case b.wantDrain:
		return stopping
	}
	return staying
}

// handoverPending reports whether votes have yet to move. The stopping brokers wait meanwhile.
func (w *voterWatch) handoverPending(s *supervisor, img *metadata.Image) bool {
	_, pending := w.handover(s, img).next()
	return pending
}

// handoverStep returns the next change of a hand-over, if one is due and safe.
func (w *voterWatch) handoverStep(s *supervisor, img *metadata.Image, c voterChoice) (VoterChange, bool) {
	h := w.handover(s, img)
	change, pending := h.next()
	if !pending {
		return VoterChange{}, false
	}

	// With an even number of voters, a hand-over has begun, and the quorum needs it to end.
	hasBegun := len(c.voters)%2 == 0
	for _, m := range h.with(stopping) {
		b := s.brokers[m.id]
		delayed := b.drainFrom == 0 || (!hasBegun && s.at-b.drainFrom < handoverDelayMillis)
		if delayed || !s.drained(img, m.id, b) {
			return VoterChange{}, false
		}
	}

	switch change.Kind {
	case promoteVoter:
		return c.promote(w.member(s, img, w.quorum, change.Node))
	case demoteVoter:
		return change, c.without(change.Node).hasLiveMajority()
	default:
		return change, true
	}
}
