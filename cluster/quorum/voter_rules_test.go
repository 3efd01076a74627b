package quorum

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// rackedImage returns an image with one node for each letter, from ID 0 on. The letter is its rack; an upper-case one
// is a dedicated controller.
func rackedImage(t *testing.T, racks string) *metadata.Image {
	t.Helper()
	img := metadatatest.Image(t, 0)
	for id, letter := range racks {
		rack := strings.Trim(strings.ToLower(string(letter)), "-")
		if letter >= 'A' && letter <= 'Z' {
			img = decided(t, img, metadata.RegisterController{Controller: metadata.ControllerInfo{ID: int32(id), Rack: rack,
				Internal: "h:1", Directory: someID(byte(id))}})
		} else {
			img = withBrokers(t, img, metadata.BrokerInfo{ID: int32(id), Rack: &rack})
		}
	}
	return img
}

func decided(t *testing.T, img *metadata.Image, op metadata.Operation) *metadata.Image {
	t.Helper()
	img, _ = metadatatest.Apply(t, img, testkit.Must(op.Decide(img, metadatatest.Env())).Records...)
	return img
}

func firstIDs(n int) (ids []int32) {
	for id := range int32(n) {
		ids = append(ids, id)
	}
	return ids
}

func TestMajorityRack_IsAvoidableIfTheNodesAllowABetterChoice(t *testing.T) {
	for _, c := range []struct {
		racks          string
		voters, pinned int
		rack           string
		avoidable      bool
		wanted         int
	}{
		{"abc", 3, 0, "", false, 3}, {"aab", 3, 0, "a", false, 3}, {"aabc", 3, 0, "a", true, 3}, {"aab-", 3, 0, "a", true, 3},
		{"ab", 1, 0, "a", false, 1}, {"aaabc", 5, 0, "a", true, 3}, {"aaabb", 5, 0, "a", false, 5},
		{"aaabbc", 5, 0, "a", true, 5},
		{"AAbc", 3, 0, "a", false, 3}, {"Aabc", 3, 0, "a", true, 3}, {"AABc", 3, 0, "a", false, 3},
		{"AABC", 3, 0, "a", true, 3},
		{"aabc", 3, 1, "a", true, 3}, {"aabc", 3, 2, "a", false, 3}, {"baac", 3, 2, "a", true, 3},
	} {
		img := rackedImage(t, c.racks)
		if c.pinned > 0 {
			img = decided(t, img, metadata.PinVoter{NodeID: int32(c.pinned - 1), Pin: metadata.VoterAdded,
				Voters: firstIDs(c.pinned - 1)})
		}
		rack, avoidable := MajorityRack(img, firstIDs(c.voters))
		of := fmt.Sprintf(" in the racks %s with %d voters, %d pinned", c.racks, c.voters, c.pinned)
		expect.Equal(t, "majority rack"+of, rack, c.rack)
		expect.Equal(t, "avoidable"+of, avoidable, c.avoidable)
		expect.Equal(t, "wanted voters"+of, WantedVotersOf(img, registeredNodes(img)), c.wanted)
	}
}

// choiceOf returns the choice of node 0 in a rackedImage. The first nodes vote, and the others are ready learners.
func choiceOf(t *testing.T, racks string, voters, wanted int, idle map[int32]int64) voterChoice {
	c := voterChoice{img: rackedImage(t, racks), wanted: wanted}
	for _, id := range firstIDs(len(racks)) {
		m := quorumMember{id: id, self: id == 0, serves: true, idleMillis: idle[id], live: idle[id] < voterLiveMillis,
			rack: rackOf(c.img, id), standIn: c.img.Broker(id) != nil && len(c.img.Controllers()) > 0}
		if int(id) < voters {
			c.voters = append(c.voters, m)
		} else {
			c.ready = append(c.ready, m)
		}
	}
	return c
}

func TestVoterChoice_ChangesOnlyWhatImprovesTheQuorum(t *testing.T) {
	type idle = map[int32]int64
	promote := func(id int32) *VoterChange { return &VoterChange{promoteVoter, id} }
	demote := func(id int32) *VoterChange { return &VoterChange{demoteVoter, id} }
	for _, c := range []struct {
		racks          string
		voters, wanted int
		idle           idle
		want           *VoterChange
	}{
		{"----", 3, 3, nil, nil}, {"-----", 3, 3, nil, nil}, {"----", 3, 5, nil, nil}, {"-----", 3, 5, nil, promote(3)},
		{"-----", 5, 3, nil, demote(4)}, {"abcaa", 3, 5, nil, nil}, {"abcab", 3, 5, nil, promote(3)},
		{"aabaa", 3, 5, nil, promote(3)},
		{"aabc", 3, 3, nil, promote(3)}, {"aabb", 3, 3, nil, nil}, {"aabbc", 3, 3, nil, promote(4)},
		{"Abcd", 3, 3, nil, nil}, {"AbcD", 3, 3, nil, promote(3)}, {"aBCD", 3, 3, nil, nil}, {"AbcdE", 3, 3, nil, promote(4)},
		{"----", 3, 3, idle{1: deadVoterMillis - 1}, nil}, {"----", 3, 3, idle{1: deadVoterMillis}, promote(3)},
		{"abcdb", 3, 3, idle{1: deadVoterMillis}, promote(3)}, {"abcbd", 3, 3, idle{1: deadVoterMillis}, promote(3)},
		{"----", 3, 3, idle{1: deadVoterMillis, 2: voterLiveMillis}, nil},
		{"-----", 5, 5, idle{1: deadVotersMillis, 2: deadVotersMillis - 1}, nil},
		{"-----", 5, 5, idle{1: deadVotersMillis + 1, 2: deadVotersMillis}, demote(1)},
		{"----", 4, 3, idle{1: deadVoterMillis}, demote(1)}, {"----", 4, 3, idle{1: voterLiveMillis}, demote(1)},
		{"----", 4, 3, idle{1: voterLiveMillis + 1, 2: voterLiveMillis}, demote(1)}, {"aabc", 4, 3, nil, demote(1)},
		{"AbCD", 4, 3, nil, demote(1)}, {"----", 4, 5, nil, nil}, {"aabca", 4, 5, nil, nil}, {"aabcb", 4, 5, nil, promote(4)},
		{"aabba", 4, 5, nil, promote(4)}, {"--a", 2, 3, nil, promote(2)}, {"-aa", 2, 3, nil, promote(2)},
	} {
		choice := choiceOf(t, c.racks, c.voters, c.wanted, c.idle)
		change, ok := choice.improve()
		if c.voters%2 == 0 {
			change, ok = choice.makeOdd(false)
		}
		var got *VoterChange
		if ok {
			got = &change
		}
		what := fmt.Sprintf("change in the racks %s with %d voters, %d wanted, idle %v", c.racks, c.voters, c.wanted, c.idle)
		expect.Equal(t, what, got, c.want)
	}
}

// watched returns the supervisor on node 1 after it has seen the quorum at its start and again a time later. The nodes
// keep responding.
func watched(img *metadata.Image, q Quorum, millis int64) (*supervisor, Quorum) {
	s := supervisorOf(img)
	for _, at := range []int64{0, millis} {
		progress := map[int32]ReplicaProgress{}
		for _, id := range slices.Concat(q.Voters, q.Learners) {
			progress[id] = ReplicaProgress{Match: q.Progress[id].Match, LastContactMillis: s.after(at).at}
		}
		q.Progress = progress
		s.voters.update(s, s.at, img, q)
	}
	return s, q
}

func TestVoterWatch_ChangesAfterEachTimeout(t *testing.T) {
	three := metadatatest.Image(t, 3)
	changes := func(img *metadata.Image, q Quorum, millis int64, want VoterChange) bool {
		s, q := watched(img, q, millis)
		change, _ := s.voters.next(s, img, q)
		return change != nil && *change == want
	}
	learners := Quorum{Voters: []int32{1}, Learners: []int32{2, 3}}
	flipsAt(t, "a learner is steady", steadyMillis, func(millis int64) bool {
		return changes(three, learners, millis, VoterChange{promoteVoter, 2})
	})
	flipsAt(t, "a learner lags", caughtUpEntries+1, func(lag int64) bool {
		q := learners
		q.LogEndOffset = lag
		return !changes(three, q, steadyMillis, VoterChange{promoteVoter, 2})
	})
	flipsAt(t, "two voters become one", evenVotersMillis, func(millis int64) bool {
		return changes(three, Quorum{Voters: []int32{1, 2}}, millis, VoterChange{demoteVoter, 2})
	})
	flipsAt(t, "an unknown learner is removed", unknownMillis, func(millis int64) bool {
		return changes(three, Quorum{Voters: []int32{1}, Learners: []int32{9}}, millis, VoterChange{removeVoter, 9})
	})
	flipsAt(t, "an unregistered voter is removed", unregisteredMillis, func(millis int64) bool {
		s, q := watched(three, Quorum{Voters: []int32{1, 2, 3}}, 0)
		s.voters.update(s, s.at, metadatatest.Image(t, 2), q)
		return s.voters.unregistered(s.after(millis), 3)
	})
	flipsAt(t, "a change is proposed again", changeRetryMillis, func(millis int64) bool {
		s, q := watched(three, learners, steadyMillis)
		first, _ := s.voters.next(s, three, q)
		for _, m := range s.voters.members {
			m.contact += millis
		}
		second, wake := s.voters.next(s.after(steadyMillis+millis), three, q)
		return first != nil && second != nil || wake != supervisorStart+steadyMillis+changeRetryMillis
	})

	for _, c := range []struct {
		match   uint64
		contact int64
		idle    int64
	}{{10, 900, 100}, {6, 900, 100}, {5, 900, 1000}, {10, -supervisorStart, 1000}} {
		s, q := watched(three, Quorum{Voters: []int32{1, 2, 3}, HighWatermark: 10,
			Progress: map[int32]ReplicaProgress{2: {Match: 5}}}, 0)
		q.Progress[2] = ReplicaProgress{c.match, supervisorStart + c.contact}
		s.voters.update(s, s.after(1000).at, three, q)
		expect.Equal(t, fmt.Sprintf("idleMillis with the match index %d and contact at %d", c.match, c.contact),
			s.voters.member(s, three, q, 2).idleMillis, c.idle)
	}

	flipsAt(t, "a member is down", voterLiveMillis, func(millis int64) bool {
		s, q := watched(three, learners, 0)
		s.voters.update(s, s.after(millis).at, three, q)
		live := s.voters.member(s, three, q, 2).live
		expect.Equal(t, fmt.Sprintf("node 2 is steady after %d ms without contact", millis),
			s.voters.members[2].steadySince != 0, live)
		return !live
	})
}

func TestVoterWatch_PicksTheBestSuccessor(t *testing.T) {
	for name, c := range map[string]struct {
		img     *metadata.Image
		matches [4]uint64
		want    int32
	}{
		"the lowest ID":          {rackedImage(t, "----"), [4]uint64{}, 0},
		"the furthest ahead":     {rackedImage(t, "----"), [4]uint64{1, 9, 3, 2}, 2},
		"a dedicated controller": {rackedImage(t, "--A-"), [4]uint64{5, 9, 3, 7}, 2},
		"the best of them":       {rackedImage(t, "A-AA"), [4]uint64{5, 9, 3, 7}, 3},
		"not one that is leaving": {withBrokers(t, rackedImage(t, "----"), metadata.BrokerInfo{Draining: true}), [4]uint64{},
			2},
		"not one that is removed": {decided(t, rackedImage(t, "----"),
			metadata.PinVoter{Pin: metadata.VoterRemoved, Voters: firstIDs(4)}), [4]uint64{}, 2},
	} {
		q := Quorum{Voters: []int32{3, 0, 1, 2}, Progress: map[int32]ReplicaProgress{}}
		for id, match := range c.matches {
			q.Progress[int32(id)] = ReplicaProgress{Match: match}
		}
		s, q := watched(c.img, q, 0)
		expect.Equal(t, name+": successor", s.voters.successor(s, c.img, q), c.want)
		expect.Equal(t, name+": canTransferLeader", s.voters.canTransferLeader, true)
	}

	for racks, want := range map[string]bool{"A-BC": true, "A-B-": false, "ABCD": false} {
		img := rackedImage(t, racks)
		s, q := watched(img, Quorum{Voters: []int32{0, 1, 2}, Learners: []int32{3}}, steadyMillis)
		change, ok := s.voters.choose(s, img, q)
		expect.Equal(t, racks+": a broker hands over to a dedicated controller",
			ok && change == VoterChange{transferLeader, 0},
			want)
	}

	img := decided(t, rackedImage(t, "---"), metadata.PinVoter{NodeID: 1, Pin: metadata.VoterRemoved, Voters: firstIDs(3)})
	s, q := watched(img, Quorum{Voters: firstIDs(3)}, 0)
	change, _ := s.voters.choose(s, img, q)
	expect.Equal(t, "change for a controller that an operator has removed", change, VoterChange{transferLeader, 0})
}

func TestPeerTracker_GivesUpAndWaitsBeforeTheNextFastElection(t *testing.T) {
	const start = 10_000
	img, q := metadatatest.Image(t, 2), Quorum{LeaderID: -1, Voters: []int32{0, 1, 2}}
	p := newPeerTracker(1)
	at := p.onStart(start, img, q)
	var campaigns []int64
	for ; at != 0 && len(campaigns) < 20; at = p.Due(at, q, false).WakeAt {
		campaigns = append(campaigns, at-start)
	}
	const last = electionTurnMillis + (maxFastElectionTries-1)*electionRetryMillis
	expect.Equal(t, "campaigns", len(campaigns), maxFastElectionTries)
	expect.Equal(t, "time of the last campaign", slices.Max(campaigns), last)

	flipsAt(t, "a candidate gets another turn", last+fastElectionCooldownMillis, func(millis int64) bool {
		return p.onCandidacy(start+millis, img, q).WakeAt == start+millis+electionRetryMillis+electionTurnMillis
	})
	expect.Equal(t, "step for a candidacy during that turn", p.onCandidacy(2*start, img, q), electionStep{})
	expect.Equal(t, "step at the last attempt", p.Due(2*start, q, false), electionStep{Campaign: true})

	p = newPeerTracker(1)
	p.onStart(start, img, q)
	expect.Equal(t, "a candidate's step at 60 ms", p.Due(start+60, q, true), electionStep{WakeAt: start + 180})
	expect.Equal(t, "a candidate's step at 180 ms", p.Due(start+180, q, true), electionStep{Campaign: true})

	p = newPeerTracker(1)
	p.onLost(start, ProcessExit{Node: 2}, img, q)
	expect.Equal(t, "hasExited after the exit", p.hasExited(2, img), true)
	registered := withBrokers(t, img, metadata.BrokerInfo{ID: 2, Epoch: int64(img.Index) + 1})
	expect.Equal(t, "hasExited after a new registration", p.hasExited(2, registered), false)
}

func TestVoterWatch_AppliesPinsAndRemovesOnlyWithALiveMajority(t *testing.T) {
	three := metadatatest.Image(t, 3)
	pinned := func(id int32, pin metadata.VoterPin, voters ...int32) *metadata.Image {
		return decided(t, three, metadata.PinVoter{NodeID: id, Pin: pin, Voters: voters})
	}
	for name, c := range map[string]struct {
		img  *metadata.Image
		q    Quorum
		down int32
		want *VoterChange
	}{
		"added": {pinned(3, metadata.VoterAdded, 1), Quorum{Voters: []int32{1}, Learners: []int32{2, 3}}, 0,
			&VoterChange{promoteVoter, 3}},
		"removed": {pinned(2, metadata.VoterRemoved, 1, 2, 3), Quorum{Voters: []int32{1, 2, 3}}, 0,
			&VoterChange{demoteVoter, 2}},
		"unknown":             {three, Quorum{Voters: []int32{1, 2, 9}}, 0, &VoterChange{removeVoter, 9}},
		"unknown, but needed": {three, Quorum{Voters: []int32{1, 2, 9}}, 2, nil},
	} {
		s, q := watched(c.img, c.q, unknownMillis)
		if c.down != 0 {
			s.voters.members[c.down].contact -= voterLiveMillis
		}
		change, _ := s.voters.next(s, c.img, q)
		expect.Equal(t, name+": voter change", change, c.want)
	}

	draining := withBrokers(t, three, metadata.BrokerInfo{ID: 1, Draining: true})
	for _, c := range []struct{ requested, applied bool }{{true, true}, {true, false}, {false, true}} {
		s, _ := watched(draining, Quorum{Voters: []int32{1, 2, 3}}, 0)
		s.brokers[1].wantDrain, s.brokers[2].applied, s.brokers[3].applied = c.requested, draining.Index,
			draining.Index-uint64(countIf(!c.applied))
		expect.Equal(t, fmt.Sprintf("mustResign with %+v", c), s.voters.mustResign(s, draining), c.requested && c.applied)
	}
}
