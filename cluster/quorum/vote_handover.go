package quorum

import (
	"cmp"
	"slices"
)

// VotePolicy says where the votes go if a broker's controlled shutdown would leave the running brokers without a
// majority. Each broker reports its policy in its heartbeats.
type VotePolicy int8

const (
	// VotesStay lets the quorum stop. No voter is demoted for a shutdown while a broker with this policy runs.
	VotesStay VotePolicy = iota
	// VotesToFounder moves the votes to the founder if it keeps running. It suits a broker that is expected to return.
	VotesToFounder
	// VotesToAnyBroker also moves the votes to another broker if the founder doesn't keep running.
	VotesToAnyBroker
)

// presence is whether a member of the quorum can be relied on for its vote. Lower values are demoted first.
type presence int8

const (
	// absent members are down or fenced, or were told that they may stop.
	absent presence = iota
	// stopping members are in a controlled shutdown, and wait for the controller.
	stopping
	// staying members are active brokers.
	staying
)

// handoverMember is a voter or learner.
type handoverMember struct {
	id       int32
	votes    bool
	presence presence
	policy   VotePolicy // unknown if the member is absent
}

// voteHandover decides how the votes follow brokers that stop cleanly and return. It takes one step at a time, from the
// current state alone, so a new controller continues where the previous one has ended.
type voteHandover struct {
	// controller is the node that decides. founder was the cluster's first and only voter; it is -1 if there was none.
	controller, founder int32
	members             []handoverMember
	// lastThree are the voters from when there last were three, or nil.
	lastThree []int32
	// underMinISR is set if the staying brokers are too few to accept writes to any of their partitions. The stopping
	// brokers then remain eligible leaders, and can later serve without them, as long as they have their votes.
	underMinISR bool
}

// next returns the next change of the quorum, by the first of these rules that applies:
//
//   - If the staying brokers are no majority, but could accept writes, the votes move to an heir: to the founder, or to
//     another broker if the policy of all stopping brokers allows that.
//   - If two of the last three voters are back, all three vote again. The quorum is then as if no vote had moved.
//   - If the founder is back beside one other broker, it becomes the only voter again.
func (h voteHandover) next() (VoterChange, bool) {
	if h.member(h.controller).policy == VotesStay {
		return VoterChange{}, false
	}
	// An older broker wouldn't complete a move as the controller. But it gets back a vote that moved while it was down.
	keepsVotes := func(m handoverMember) bool { return m.presence != absent && m.policy == VotesStay }
	mayMove := !slices.ContainsFunc(h.members, keepsVotes)

	if heir, ok := h.heir(); ok && mayMove {
		return h.moveVotesTo(heir)
	}
	if h.canRestoreThree() {
		return h.restoreThree()
	}
	if founder := h.member(h.founder); mayMove && founder.presence == staying && h.isPair() {
		return h.moveVotesTo(founder)
	}
	return VoterChange{}, false
}

// heir returns the broker that must get the votes before the stopping brokers exit, if there is one.
func (h voteHandover) heir() (handoverMember, bool) {
	stay, stop := h.with(staying), h.with(stopping)
	keepsMajority := 2*len(votersAmong(stay)) > len(votersAmong(h.members))
	if keepsMajority || h.underMinISR || len(stay) == 0 || len(stop) == 0 {
		return handoverMember{}, false
	}

	if founder := h.member(h.founder); founder.presence == staying {
		return founder, true
	}
	if slices.ContainsFunc(stop, func(m handoverMember) bool { return m.policy != VotesToAnyBroker }) {
		return handoverMember{}, false
	}
	return slices.MinFunc(stay, func(a, b handoverMember) int {
		return cmp.Or(compareBools(b.votes, a.votes), cmp.Compare(a.id, b.id))
	}), true
}

// moveVotesTo returns the next step that makes heir the only voter. Absent voters are demoted first, because the others
// must commit that. The controller can't demote itself, so it resigns last.
func (h voteHandover) moveVotesTo(heir handoverMember) (VoterChange, bool) {
	if !heir.votes {
		return VoterChange{Kind: promoteVoter, Node: heir.id}, true
	}

	demotable := slices.DeleteFunc(votersAmong(h.members), func(m handoverMember) bool {
		return m.id == heir.id || m.id == h.controller
	})
	if len(demotable) == 0 {
		return VoterChange{Kind: transferLeader, Node: heir.id}, heir.id != h.controller
	}
	first := slices.MinFunc(demotable, func(a, b handoverMember) int {
		return cmp.Or(cmp.Compare(a.presence, b.presence), cmp.Compare(b.id, a.id))
	})
	return VoterChange{Kind: demoteVoter, Node: first.id}, true
}

// canRestoreThree reports whether some of the last three voters have lost their votes, and two of them are running.
func (h voteHandover) canRestoreThree() bool {
	voters := votersAmong(h.members)
	isNewVoter := func(m handoverMember) bool { return !slices.Contains(h.lastThree, m.id) }
	if len(voters) >= len(h.lastThree) || slices.ContainsFunc(voters, isNewVoter) {
		return false
	}

	running := 0
	for _, id := range h.lastThree {
		m := h.member(id)
		// Such a founder must not take the only vote with it, or the other two couldn't run without it.
		stopsWithVote := id == h.founder && m.presence == stopping && m.policy == VotesToFounder
		if m.presence == staying || stopsWithVote {
			running++
		}
	}
	return running >= 2
}

// restoreThree returns the next promotion. A running broker comes first, because it must commit the other promotion.
func (h voteHandover) restoreThree() (VoterChange, bool) {
	learners := slices.DeleteFunc(slices.Clone(h.members), func(m handoverMember) bool {
		return m.votes || !slices.Contains(h.lastThree, m.id)
	})
	if len(learners) == 0 { // the third was removed, and this node has received that in a snapshot
		return VoterChange{}, false
	}
	first := slices.MaxFunc(learners, func(a, b handoverMember) int { return cmp.Compare(a.presence, b.presence) })
	return VoterChange{Kind: promoteVoter, Node: first.id}, true
}

// isPair reports whether exactly two brokers run, both stay, and no other node votes.
func (h voteHandover) isPair() bool {
	stay := h.with(staying)
	return len(stay) == 2 && len(h.with(stopping)) == 0 && len(votersAmong(h.with(absent))) == 0
}

// member returns the member with an ID. An unknown one is absent.
func (h voteHandover) member(id int32) handoverMember {
	if i := slices.IndexFunc(h.members, func(m handoverMember) bool { return m.id == id }); i >= 0 {
		return h.members[i]
	}
	return handoverMember{id: id}
}

func (h voteHandover) with(p presence) []handoverMember {
	return slices.DeleteFunc(slices.Clone(h.members), func(m handoverMember) bool { return m.presence != p })
}

func votersAmong(members []handoverMember) []handoverMember {
	return slices.DeleteFunc(slices.Clone(members), func(m handoverMember) bool { return !m.votes })
}
