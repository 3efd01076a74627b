package gossip

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strconv"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestStrangers_are_the_members_of_another_formation_that_are_no_seeds(t *testing.T) {
	members := map[string]Member{}
	for _, m := range []Member{
		{Gossip: "ours", ClusterID: "C", Formed: true, Formation: 1},
		{Gossip: "twin", ClusterID: "C", Formed: true, Formation: 2},
		{Gossip: "twin2", ClusterID: "C", Formed: true, Formation: 2},
		{Gossip: "other", ClusterID: "D", Formed: true, Formation: 3},
		{Gossip: "starting", ClusterID: "C", Formed: true},
		{Gossip: "new"},
	} {
		members[m.Gossip] = m
	}
	formed := Member{ClusterID: "C", Formation: 1}
	for name, c := range map[string]struct {
		self        Member
		seeds, want []string
	}{
		"a formed node":                  {formed, []string{"ours"}, []string{"twin", "twin2"}},
		"a formed node without seeds":    {formed, nil, []string{"twin", "twin2"}},
		"a twin at a seed address":       {formed, []string{"twin"}, []string{"twin2"}},
		"a new node":                     {Member{}, []string{"ours", "new"}, []string{"other", "twin", "twin2"}},
		"a new node with seeds of both":  {Member{}, []string{"ours", "twin"}, []string{"other"}},
		"a new node with retired seeds":  {Member{}, []string{"gone"}, nil},
		"a new node with a starting one": {Member{}, []string{"starting"}, nil},
	} {
		seeds := map[string]bool{}
		for _, address := range c.seeds {
			seeds[address] = true
		}
		var got []string
		for address, m := range members {
			if strangers(c.self, seeds, members)(m) {
				got = append(got, address)
			}
		}
		slices.Sort(got)
		expect.Equal(t, "the strangers to "+name, got, c.want)
	}
}

// gossipWithTwins returns a member whose seeds are itself, a member of its cluster, a twin, and the given addresses.
func gossipWithTwins(unmatchedSeeds ...string) *Gossip {
	g := New(Config{Advertise: netip.MustParseAddrPort("10.0.0.1:7946"), Self: Member{ClusterID: "C", Formation: 1}})
	g.members["ours"] = Member{Directory: [16]byte{2}, Gossip: "10.0.0.2:7946", ClusterID: "C", Formation: 1}
	g.members["seed"] = Member{Directory: [16]byte{3}, Gossip: "10.0.0.3:7946", ClusterID: "C", Formation: 2}
	g.members["twin"] = Member{Directory: [16]byte{4}, Gossip: "10.0.0.4:7946", ClusterID: "C", Formation: 2}
	g.seeds = map[string]bool{"10.0.0.1:7946": true, "10.0.0.2:7946": true, "10.0.0.3:7946": true}
	for _, seed := range unmatchedSeeds {
		g.seeds[seed] = true
	}
	return g
}

func TestTwinPings_a_twin_is_hidden_until_it_responds_at_a_seed_address(t *testing.T) {
	const seed = "127.0.0.1:7946"
	g, ping := gossipWithTwins(seed), twinPing{"twin", seed}
	expect.Equal(t, "whether only the hidden twin is pinged, at the unmatched seed",
		slices.Equal(g.twinPings(), []twinPing{ping}), true)
	expect.Equal(t, "members before the response", len(g.All()), 2)

	g.recordResponse(ping)
	expect.Equal(t, "members after the response", len(g.All()), 3)
	expect.Equal(t, "pings after the response", len(g.twinPings()), 0)

	delete(g.seeds, seed)
	expect.Equal(t, "members once that address is no seed", len(g.All()), 2)
	g.removeMember("twin")
	g.recordResponse(ping)
	expect.Equal(t, "responses that are remembered of a member that has left", len(g.respondedAt), 0)
}

func TestTwinPings_a_round_is_limited(t *testing.T) {
	var seeds []string
	for port := range maxTwinPings + 1 {
		seeds = append(seeds, "127.0.0.1:"+strconv.Itoa(1+port))
	}
	expect.Equal(t, "pings", len(gossipWithTwins(seeds...).twinPings()), maxTwinPings)
}

func TestMayContact_identifies_an_IP_address_while_a_seed_runs(t *testing.T) {
	member := Member{NodeID: 3, Directory: [16]byte{3}, Internal: "broker-3:9093", Gossip: "10.0.0.3:7946"}
	remembered, fromOlderFile := member.PeerAtIP(), Peer{NodeID: 3, Address: member.Gossip}
	const running, retired, nobody, another = "10.0.0.1:7946", "10.0.0.9:7946", 0, 4
	for name, c := range map[string]struct {
		peer      Peer
		seeds     []string
		directory byte
		want      bool
	}{
		"the same directory":      {remembered, []string{running}, 3, true},
		"another directory":       {remembered, []string{running}, another, false},
		"no response":             {remembered, []string{running}, nobody, false},
		"retired seeds":           {remembered, []string{retired}, another, true},
		"no seeds":                {remembered, nil, another, true},
		"the address of a seed":   {remembered, []string{running, member.Gossip}, another, true},
		"a peer of an older file": {fromOlderFile, []string{running}, another, true},
	} {
		g := New(Config{Logger: slog.New(slog.DiscardHandler),
			Identify: func(_ context.Context, address string) ([16]byte, error) {
				if address != "10.0.0.3:9093" || c.directory == nobody {
					return [16]byte{}, errors.New("connection refused")
				}
				return [16]byte{c.directory}, nil
			}})
		g.members["seed"], g.seeds = Member{Gossip: running}, map[string]bool{}
		for _, address := range c.seeds {
			g.seeds[address] = true
		}
		expect.Equal(t, "whether to contact an address with "+name, g.mayContact(t.Context(), c.peer), c.want)
	}
}
