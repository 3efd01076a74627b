package gossip

import (
	"context"
	"encoding/hex"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// Peer is the last known gossip address of a node of this member's cluster.
type Peer struct {
	// NodeID is -1 if it is unknown. Such a peer is contacted even if it may be a member already.
	NodeID int32 `json:"nodeId"`
	// Address is HOST:PORT. The host may be a name.
	Address string `json:"address"`
	// Directory, in hexadecimal, and Internal, as IP:PORT, identify the node if Address has an IP address. Both are empty
	// otherwise, and in the files of format versions before 17.
	Directory string `json:"directory,omitempty"`
	Internal  string `json:"internal,omitempty"`
}

// PeerAtIP returns what to remember of a member in order to contact it again at its IP address.
func (m Member) PeerAtIP() Peer {
	peer := Peer{NodeID: m.NodeID, Address: m.Gossip}
	host, port, err := net.SplitHostPort(m.Internal)
	if err != nil || m.Directory == [16]byte{} {
		return peer
	}
	if net.ParseIP(host) == nil { // the name may follow the member to another IP address
		host, _, _ = net.SplitHostPort(m.Gossip)
	}
	peer.Directory, peer.Internal = hex.EncodeToString(m.Directory[:]), net.JoinHostPort(host, port)
	return peer
}

// mayContact reports whether to join at a remembered address. Neither side can reject an exchange of members, so the
// remembered directory must respond there first. That is waived while no seed is known to run, because a node with a
// new disk then has no other way back to its cluster.
func (g *Gossip) mayContact(ctx context.Context, peer Peer) bool {
	g.mu.Lock()
	mustIdentify := g.cfg.Identify != nil && peer.Directory != "" && !g.seeds[peer.Address] && g.hasSeed()
	g.mu.Unlock()
	if !mustIdentify {
		return true
	}

	directory, err := g.cfg.Identify(ctx, peer.Internal)
	if err != nil { // any process may have the address by the time of the join
		g.log.Debug("cannot identify a node at its last known address; retrying", "node", peer.NodeID,
			"address", peer.Internal, "error", err)
		return false
	}
	if hex.EncodeToString(directory[:]) == peer.Directory {
		return true
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	if g.firstLog(peer.Address) {
		g.log.Info("not contacting the last known address of a node, because a process with other data has it",
			"node", peer.NodeID, "address", peer.Address)
	}
	return false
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
			if peer.NodeID < 0 || !slices.ContainsFunc(members, func(m Member) bool { return m.NodeID == peer.NodeID }) {
				attempts.Go(func() { g.joinPeer(ctx, list, peer) })
			}
		}
		attempts.Wait()
	}
}

func (g *Gossip) joinPeer(ctx context.Context, list *memberlist.Memberlist, peer Peer) {
	if !g.mayContact(ctx, peer) {
		return
	}
	addresses, err := g.resolve(ctx, peer.Address)
	if err == nil {
		_, err = list.Join(addresses[:min(len(addresses), maxConcurrentJoins)])
	}
	if err != nil {
		g.log.Debug("cannot contact a node at its last known address; retrying", "node", peer.NodeID,
			"address", peer.Address, "error", err)
	}
}

// refreshInterval is the time until a member that seems to have no cluster is first asked for its state.
const refreshInterval = time.Second

// refreshUnformed exchanges state with the members that don't seem to be in a cluster yet, until ctx is done. A
// broadcast can miss a member. A new node and its controller then couldn't reach each other until memberlist's next
// periodic exchange with the right member, which may take minutes.
func (g *Gossip) refreshUnformed(ctx context.Context, list *memberlist.Memberlist) {
	for backoff := refreshInterval; wake.Sleep(ctx, backoff); {
		unformed := slices.DeleteFunc(g.Members(), func(m Member) bool { return m.Formed })
		if len(unformed) == 0 || !g.Self().Formed {
			backoff = refreshInterval
			continue
		}
		var attempts sync.WaitGroup
		for _, m := range unformed[:min(len(unformed), maxConcurrentJoins)] {
			attempts.Go(func() { g.joinPeer(ctx, list, Peer{NodeID: m.NodeID, Address: m.Gossip}) })
		}
		attempts.Wait()
		backoff = min(2*backoff, maxBackoff)
	}
}
