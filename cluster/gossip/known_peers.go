package gossip

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/memberlist"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// Peer is the last known gossip address of a node of this member's cluster.
type Peer struct {
	NodeID int32 `json:"nodeId"`
	// Address is HOST:PORT. The host may be a name.
	Address string `json:"address"`
}

// joinKnownPeers keeps contacting the nodes in Config.Peers that aren't members, until ctx is done. This reunites a
// cluster whose --join addresses have all been retired. It is separate from joinOthers, so that stale addresses that
// time out delay neither the seeds nor the startup.
func (g *Gossip) joinKnownPeers(ctx context.Context, list *memberlist.Memberlist) {
	if g.cfg.Peers == nil {
		return
	}
	select {
	case <-ctx.Done():
		return
	case <-g.tried:
	}
	for backoff := initialBackoff; wake.Sleep(ctx, backoff); backoff = min(2*backoff, maxBackoff) {
		members := g.Members()
		var attempts sync.WaitGroup
		for _, peer := range g.cfg.Peers() {
			if !slices.ContainsFunc(members, func(m Member) bool { return m.NodeID == peer.NodeID }) {
				attempts.Go(func() { g.joinPeer(ctx, list, peer) })
			}
		}
		attempts.Wait()
	}
}

func (g *Gossip) joinPeer(ctx context.Context, list *memberlist.Memberlist, peer Peer) {
	addresses, err := g.resolve(ctx, peer.Address)
	if err == nil {
		_, err = list.Join(addresses[:min(len(addresses), maxConcurrentJoins)])
	}
	if err != nil {
		g.log.Debug("cannot contact a node at its last known address; retrying", "node", peer.NodeID,
			"address", peer.Address, "error", err)
	}
}
