package quorum

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// handoverOf returns a cluster with one member for each letter, from ID 1 on. Node 1 is the founder. R stays, S is
// stopping and A is absent. Voters are in upper case.
func handoverOf(members string, controller int32, policy VotePolicy) voteHandover {
	h := voteHandover{controller: controller, founder: 1}
	for i, letter := range members {
		state := map[string]presence{"A": absent, "S": stopping, "R": staying}[strings.ToUpper(string(letter))]
		h.members = append(h.members, handoverMember{id: int32(i + 1), votes: letter < 'a', presence: state, policy: policy})
	}
	return h
}

func (h voteHandover) voterIDs() (ids []int32) {
	for _, m := range votersAmong(h.members) {
		ids = append(ids, m.id)
	}
	return ids
}

// finish makes all changes, and lists them. It checks that the running voters can commit each one and the next.
func (h *voteHandover) finish(t *testing.T) string {
	t.Helper()
	var changes []string
	for change, ok := h.next(); ok; change, ok = h.next() {
		changes = append(changes, fmt.Sprint(change.Kind, " ", change.Node))
		if len(changes) > 2*len(h.members) {
			t.Fatalf("the changes of %+v: got %q, want them to end", h, changes)
		}
		if change.Kind == transferLeader {
			h.controller = change.Node
			continue
		}

		if voters := h.voterIDs(); len(voters) == 3 {
			h.lastThree = voters
		}
		h.members[change.Node-1].votes = change.Kind == promoteVoter
		if !h.hasMajority() || !h.member(h.controller).votes {
			t.Fatalf("after %q: got %+v, want a majority and a controller that votes", changes, h)
		}
	}
	return strings.Join(changes, ", ")
}

func (h voteHandover) hasMajority() bool {
	return 2*len(votersAmong(h.with(absent))) < len(votersAmong(h.members))
}

func TestVoteHandover_next(t *testing.T) {
	const fixed, assigned = VotesToFounder, VotesToAnyBroker
	three := []int32{1, 2, 3}
	for name, c := range map[string]struct {
		members    string
		controller int32
		policy     VotePolicy
		lastThree  []int32
		want       string
	}{
		"a majority stays":                  {"RRS", 1, assigned, nil, ""},
		"the founder gets the votes":        {"RSA", 1, fixed, nil, "demote 3, demote 2"},
		"an absent voter goes first":        {"RAS", 1, fixed, nil, "demote 2, demote 3"},
		"the controller resigns last":       {"RSA", 2, fixed, nil, "demote 3, transfer leadership to 1, demote 2"},
		"two brokers stop at once":          {"RSS", 1, fixed, nil, "demote 3, demote 2"},
		"five voters become three":          {"RRSAA", 1, fixed, nil, "demote 5, demote 4"},
		"all brokers stop":                  {"SSS", 1, assigned, nil, ""},
		"a crash moves no vote":             {"RAA", 1, assigned, nil, ""},
		"other clusters move no vote":       {"RSA", 1, VotesStay, nil, ""},
		"a founder with an ID keeps it":     {"Sr", 1, fixed, nil, ""},
		"with IDs, only the founder counts": {"ASR", 3, fixed, nil, ""},

		"a founder without an ID hands over": {"Sr", 1, assigned, nil, "promote 2, transfer leadership to 2, demote 1"},
		"and so does its heir":               {"aSr", 2, assigned, nil, "promote 3, transfer leadership to 3, demote 2"},
		"a voter is the better heir":         {"ArRS", 3, assigned, nil, "demote 1, demote 4"},
		"the founder is the best heir":       {"rSr", 2, assigned, nil, "promote 1, transfer leadership to 1, demote 2"},

		"the founder gets its vote back":    {"rR", 2, assigned, nil, "promote 1, transfer leadership to 1, demote 2"},
		"two of three restore all three":    {"Rar", 1, fixed, three, "promote 3, promote 2"},
		"also before the founder stops":     {"Sra", 1, fixed, three, "promote 2, promote 3"},
		"one of three restores nothing":     {"Rsa", 1, fixed, three, ""},
		"other clusters restore nothing":    {"Rar", 1, VotesStay, three, ""},
		"a removed voter isn't restored":    {"RR", 1, fixed, three, ""},
		"visitors never get a vote":         {"Rar", 1, fixed, nil, ""},
		"nor do they restore former voters": {"Raar", 1, assigned, three, ""},
		"a growing quorum is left alone":    {"RRr", 1, assigned, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := handoverOf(c.members, c.controller, c.policy)
			h.lastThree = c.lastThree
			expect.Equal(t, "the changes", h.finish(t), c.want)
		})
	}
}

func TestVoteHandover_moves_nothing_while_an_older_broker_runs(t *testing.T) {
	h := handoverOf("RSA", 2, VotesToAnyBroker)
	h.members[0].policy = VotesStay
	expect.Equal(t, "the changes", h.finish(t), "")
}

func TestVoteHandover_restores_the_vote_of_an_older_broker(t *testing.T) {
	h := handoverOf("Rar", 1, VotesToFounder)
	h.lastThree, h.members[2].policy = []int32{1, 2, 3}, VotesStay
	expect.Equal(t, "the changes", h.finish(t), "promote 3, promote 2")
}

func TestVoteHandover_moves_nothing_to_a_broker_that_cannot_accept_writes(t *testing.T) {
	h := handoverOf("RSA", 1, VotesToAnyBroker)
	h.underMinISR = true
	expect.Equal(t, "the changes", h.finish(t), "")
}

// A partition with a replica on each broker can be served only while its last leader runs. In each such state, the
// quorum must have a majority if it would have one without hand-overs.
func TestVoteHandover_no_order_of_stops_and_starts_loses_a_majority(t *testing.T) {
	const steps = 8
	for _, policy := range []VotePolicy{VotesToFounder, VotesToAnyBroker} {
		for _, members := range []string{"Rr", "RRR"} {
			start := handoverOf(members, 1, policy)
			walkOrders(t, start, start, start.with(staying), steps, fmt.Sprint(members, " with policy ", policy, ":"))
		}
	}
}

// walkOrders stops or starts each broker in turn. fixed is the same cluster without hand-overs, and isr are the brokers
// that ran when it last served.
func walkOrders(t *testing.T, moving, fixed voteHandover, isr []handoverMember, steps int, order string) {
	if steps == 0 {
		return
	}
	for i, m := range moving.members {
		h, f := moving, fixed
		h.members, f.members = slices.Clone(h.members), slices.Clone(f.members)
		during, after, step := staying, staying, fmt.Sprint(order, " +", m.id)
		if m.presence == staying {
			during, after, step = stopping, absent, fmt.Sprint(order, " -", m.id)
		}

		h.members[i].presence = during
		if h.hasMajority() {
			if h.member(h.controller).presence == absent {
				h.controller = votersAmong(slices.Concat(h.with(staying), h.with(stopping)))[0].id
			}
			h.finish(t)
		}
		nextISR := isr
		if h.hasMajority() && len(h.with(staying)) > 0 && h.runsAnyOf(isr) {
			nextISR = h.with(staying)
		}
		h.members[i].presence, f.members[i].presence = after, after

		if f.hasMajority() && f.runsAnyOf(nextISR) && !h.hasMajority() {
			t.Fatalf("after %s: got the voters %v without a majority, want a majority", step, h.voterIDs())
		}
		walkOrders(t, h, f, nextISR, steps-1, step)
	}
}

func (h voteHandover) runsAnyOf(members []handoverMember) bool {
	return slices.ContainsFunc(members, func(m handoverMember) bool { return h.member(m.id).presence != absent })
}
