package gossip

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// A seed address can lead to a member that advertises another one, as localhost does. A twin there is no stranger, so
// each hidden twin is pinged at the seed addresses that no member advertises. A member acknowledges only pings that
// name it.

const (
	// twinPingInterval is the time between two rounds of pings.
	twinPingInterval = time.Second
	// maxTwinPings is the maximum number of pings per round. Each round makes another random choice.
	maxTwinPings = 64
)

// twinPing is a twin's memberlist name, and a seed address at which it may be.
type twinPing struct{ name, seed string }

// keepPingingTwins calls pingTwins until ctx is done.
func (g *Gossip) keepPingingTwins(ctx context.Context, list *memberlist.Memberlist) {
	for wake.Sleep(ctx, twinPingInterval) {
		g.pingTwins(list)
	}
}

// pingTwins makes one round of pings, and records which twins have responded.
func (g *Gossip) pingTwins(list *memberlist.Memberlist) {
	var pings sync.WaitGroup
	for _, ping := range g.twinPings() {
		address, err := netip.ParseAddrPort(ping.seed)
		if err != nil {
			continue // the attempt to join there logs that
		}
		pings.Go(func() {
			if _, err := list.Ping(ping.name, net.UDPAddrFromAddrPort(address)); err == nil {
				g.recordResponse(ping)
			}
		})
	}
	pings.Wait()
}

// twinPings returns the pings of one round.
func (g *Gossip) twinPings() (pings []twinPing) {
	g.mu.Lock()
	defer g.mu.Unlock()
	unmatched := maps.Clone(g.seeds)
	delete(unmatched, g.cfg.Advertise.String())
	for _, m := range g.members {
		delete(unmatched, m.Gossip)
	}

	for name, m := range g.members {
		if !g.self.isTwin(m) || g.seeds[m.Gossip] || g.hasRespondedAtSeed(name) {
			continue
		}
		for seed := range unmatched {
			if len(pings) == maxTwinPings {
				return pings
			}
			pings = append(pings, twinPing{name, seed})
		}
	}
	return pings
}

func (g *Gossip) recordResponse(ping twinPing) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, isMember := g.members[ping.name]; isMember {
		g.respondedAt[ping.name] = ping.seed
		wake.Signal(g.changed)
	}
}

// hasRespondedAtSeed reports whether a member has acknowledged a ping at a current seed address. mu is held.
func (g *Gossip) hasRespondedAtSeed(name string) bool { return g.seeds[g.respondedAt[name]] }
