package quorum

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// runFastElection runs a voter's peerTracker from 1000 to 4000, after the loss of its controller, 3, at 1000. It
// returns when the voter campaigns, and how often it forgets its leader. events are called at the times that are their
// keys.
func runFastElection(self int32, q Quorum,
	events map[int64]func(p *peerTracker, q *Quorum)) (campaigns []int64, forgets int) {
	p := newPeerTracker(self)
	p.recordMessage(900, 3, true)
	note := func(now int64, step electionStep) {
		if step.Forget {
			forgets++
			if q.LeaderID == 3 {
				q.LeaderID = -1
			}
		}
		if step.Campaign {
			campaigns = append(campaigns, now)
		}
	}
	for now := int64(1000); now <= 4000; now++ {
		if now == 1000 {
			note(now, p.onLost(now, ProcessExit{Node: 3}, &metadata.Image{}, q))
		}
		if e := events[now]; e != nil {
			e(p, &q)
		}
		note(now, p.Due(now, q, false))
	}
	return campaigns, forgets
}

func TestFastElection_voters_campaign_in_turn_after_the_controller_exits(t *testing.T) {
	following := Quorum{LeaderID: 3, Voters: []int32{1, 2, 3}, Learners: []int32{4}}
	type events = map[int64]func(p *peerTracker, q *Quorum)
	for _, c := range []struct {
		name      string
		self      int32
		q         Quorum
		events    events
		campaigns []int64
		forgets   bool
	}{
		{"the first in line stands at once, and again, but not for ever", 1, following, nil,
			[]int64{1010, 1160, 1310, 1460, 1610, 1760, 1910, 2060}, true},
		{"the next one waits for its turn", 2, following,
			events{1050: func(_ *peerTracker, q *Quorum) { q.LeaderID = 1 }}, nil, true},
		{"and stands where nothing came of the first", 2, following,
			events{1100: func(_ *peerTracker, q *Quorum) { q.LeaderID = 1 }}, []int64{1070}, true},
		{"a voter that is gone too has no turn", 2, following,
			events{1000: func(p *peerTracker, q *Quorum) { p.onLost(1000, ProcessExit{Node: 1}, &metadata.Image{}, *q) }},
			[]int64{1070, 1220, 1370, 1520, 1670, 1820, 1970, 2120}, true},
		{"a learner does nothing", 4, following, nil, nil, false},
		{"a leader that is lost to nobody's surprise is another node", 1, Quorum{LeaderID: 2, Voters: []int32{1, 2, 3}}, nil,
			nil, false},
		{"a message that was on its way is no sign of life", 1, following,
			events{1050: func(p *peerTracker, q *Quorum) { p.recordMessage(1050, 3, true); q.LeaderID = 3 }},
			[]int64{1010, 1160, 1310, 1460, 1610, 1760, 1910, 2060}, true},
		{"a later one is", 1, following,
			events{1150: func(p *peerTracker, q *Quorum) { p.recordMessage(1150, 3, true); q.LeaderID = 3 }}, []int64{1010},
			true},
	} {
		t.Run(c.name, func(t *testing.T) {
			campaigns, forgets := runFastElection(c.self, c.q, c.events)
			expect.Equal(t, "times of the campaigns", campaigns, c.campaigns)
			expect.Equal(t, "the voter has forgotten its leader", forgets > 0, c.forgets)
		})
	}
	t.Run("who stands for election already is let be, until the votes must be split", func(t *testing.T) {
		var first []int64
		for _, self := range []int32{1, 2} {
			p := newPeerTracker(self)
			p.onLost(1000, ProcessExit{Node: 3}, &metadata.Image{}, following)
			var campaigns []int64
			for now := int64(1000); now < 4000; now++ {
				if p.Due(now, Quorum{LeaderID: -1, Voters: following.Voters}, len(campaigns) > 0).Campaign {
					campaigns = append(campaigns, now)
				}
			}
			if len(campaigns) != 2 || campaigns[1]-campaigns[0] < electionRetryMillis {
				t.Fatalf("campaigns of voter %d: got %v, want two, at least %d ms apart", self, campaigns, electionRetryMillis)
			}
			first = append(first, campaigns[1])
		}
		if first[1]-first[0] < electionTurnMillis {
			t.Errorf("second campaigns of the voters: got %v, want them at least %d ms apart", first, electionTurnMillis)
		}
	})
	t.Run("voters that stand at once of themselves stand once more in turn, and then not for a while", func(t *testing.T) {
		none := Quorum{LeaderID: -1, Voters: following.Voters}
		stands := func(p *peerTracker, from, to int64) (campaigns []int64) {
			for now := from; now < to; now++ {
				p.onCandidacy(now, &metadata.Image{}, none)
				if p.Due(now, none, true).Campaign {
					campaigns = append(campaigns, now)
				}
			}
			return campaigns
		}
		first, second := newPeerTracker(1), newPeerTracker(2)
		a, b := stands(first, 0, 2000), stands(second, 0, 2000)
		expect.RequireEqual(t, "campaigns of voter 1", len(a), 1)
		expect.RequireEqual(t, "campaigns of voter 2", len(b), 1)
		if b[0]-a[0] < electionTurnMillis {
			t.Fatalf("campaigns of the voters: got %v and %v, want them at least %d ms apart", a, b, electionTurnMillis)
		}
		if again := stands(first, 2000, 4000); len(again) != 1 || again[0]-a[0] < fastElectionCooldownMillis {
			t.Errorf("later campaigns of voter 1: got %v, want one, at least %d ms after %v", again, fastElectionCooldownMillis,
				a)
		}

		second.onCandidacy(5000, &metadata.Image{}, none)
		step := second.Due(6000, Quorum{LeaderID: 1, Voters: none.Voters}, false)
		expect.Equal(t, "step once there is a leader", step, electionStep{})
		expect.Equal(t, "fast election once there is a leader", second.election, nil)
	})
	t.Run("a voter that was gone and is back has its turn", func(t *testing.T) {
		p := newPeerTracker(2)
		p.onLost(500, ProcessExit{Node: 1}, &metadata.Image{Index: 6}, following)
		back, _, err := (&metadata.Image{}).Apply(7,
			[]metadata.Record{metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 1, Epoch: 7}}})
		testkit.Check(t, err)
		s := p.onLost(1000, ProcessExit{Node: 3}, back, following)
		expect.Equal(t, "time of voter 2's campaign", s.WakeAt, 1000+fastElectionDelayMillis+electionTurnMillis)
	})
}

func TestFastElection_the_next_controller_inherits_overdue_and_exited_brokers(t *testing.T) {
	p := newPeerTracker(1)
	p.recordMessage(5000, 3, true)
	p.recordOverdue(5000, []OverdueBroker{{BrokerID: 2, Millis: 700}, {BrokerID: 3, Millis: 5}})
	// Older news, which the last controller has acted on.
	p.onLost(1000, ProcessExit{Node: 5}, &metadata.Image{}, Quorum{LeaderID: 3, Voters: []int32{1, 2, 3}})
	p.onLost(6000, ProcessExit{Node: 3}, &metadata.Image{}, Quorum{LeaderID: 3, Voters: []int32{1, 2, 3}})
	overdue, lost := p.takeover(6100, &metadata.Image{})
	expect.Equal(t, "overdue brokers", overdue, []OverdueBroker{{BrokerID: 2, Millis: 1800}, {BrokerID: 3, Millis: 1100}})
	expect.Equal(t, "exited brokers", lost, []int32{3})

	back, _, err := (&metadata.Image{}).Apply(7,
		[]metadata.Record{metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: 3, Epoch: 7}}})
	testkit.Check(t, err)
	_, lost = p.takeover(6100, back)
	expect.Equal(t, "exited brokers after a new registration", lost, nil, cmpopts.EquateEmpty())

	p.recordOverdue(6200, nil)
	if overdue, _ = p.takeover(6200, &metadata.Image{}); len(overdue) != 1 {
		t.Errorf("overdue brokers after an empty report: got %v, want only the former leader", overdue)
	}
}

// Voters that start together stand for election in their turn, without waiting for a sign of a leader.
func TestFastElection_voters_that_start_simultaneously_campaign_in_turn(t *testing.T) {
	q := Quorum{LeaderID: -1, Voters: []int32{1, 2, 3}}
	for self, want := range map[int32]int64{1: 1000, 2: 1000 + electionTurnMillis, 3: 1000 + 2*electionTurnMillis} {
		p := newPeerTracker(self)
		at := p.onStart(1000, &metadata.Image{}, q)
		expect.Equal(t, fmt.Sprintf("turn of voter %d", self), at, want)
		expect.Equal(t, fmt.Sprintf("voter %d campaigns before its turn", self), p.Due(at-1, q, false).Campaign, false)
		expect.Equal(t, fmt.Sprintf("voter %d campaigns in its turn", self), p.Due(at, q, false).Campaign, true)
	}
}
