package quorum

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestElectionClock_follows_the_configured_timeouts_and_backs_off(t *testing.T) {
	const fetch, election = "controller.quorum.fetch.timeout.ms", "controller.quorum.election.timeout.ms"
	for _, c := range []struct {
		name     string
		settings []string
		state    clockState
		// want is after how many milliseconds Raft reaches its timeout; 0 means never.
		want int64
	}{
		{"a follower times out after half the fetch timeout at the earliest", nil,
			clockState{term: 5, leaderKnown: true}, 1000},
		{"the fetch timeout can be set", []string{fetch, "10000"}, clockState{term: 5, leaderKnown: true}, 5000},
		{"the election timeout can be longer", []string{election, "7000"}, clockState{term: 6}, 7000},
		{"or shorter", []string{fetch, "10000", election, "500"}, clockState{term: 6}, 500},
		{"it doubles with each failed election", nil, clockState{term: 8}, 4000},
		{"up to a limit", nil, clockState{term: 80}, 8000},
		{"a candidate waits for its own disk", nil, clockState{term: 6, writing: true}, 0},
		{"a leader does not", nil, clockState{term: 5, leaderKnown: true, leads: true, writing: true}, 1000},
		{"overload slows the clock", nil, clockState{term: 5, leaderKnown: true, slowdown: 8}, 4000},
	} {
		t.Run(c.name, func(t *testing.T) {
			static := metadatatest.Static(t, c.settings...)
			clock, ticks, got := newElectionClock(static, 5), 0, int64(0)
			c.state.slowdown = max(c.state.slowdown, 1)
			for now := int64(100); now <= 60_000 && got == 0; now += 100 {
				if ticks += clock.ticks(c.state); ticks >= electionTicksOf(static) {
					got = now
				}
			}
			expect.Equal(t, "milliseconds until the timeout (0 is never)", got, c.want)
		})
	}
}
