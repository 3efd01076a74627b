// Package gossip implements broker discovery with hashicorp/memberlist: which other brokers are alive, their addresses,
// and their cluster IDs. This information is advisory. It doesn't determine partition leadership, the ISR, or cluster
// membership.
//
// With a cluster key, every packet and stream is encrypted and authenticated (AES-256-GCM, with a key derived from the
// cluster key). Messages that aren't encrypted with that key are dropped, with a warning at most once a minute.
//
// Each process is a new member with a random name, so a broker that restarts at another address doesn't conflict with
// its previous process. A broker is identified by the ID of its metadata directory. If two members have the same
// directory ID, the one that started last takes precedence.
//
// Memberlist's goroutines call the delegate, which maintains the member list under a mutex. One goroutine contacts the
// other members: it periodically resolves the --join addresses, and keeps retrying unreachable members with exponential
// backoff. This lets a cluster recover from a network partition. Another one does the same for the addresses that the
// broker remembers from before its restart.
//
// A remembered IP address may since have gone to a broker of another cluster with the same key. Contacting it would
// merge the two pools permanently, so the process there is identified first (known_peers.go). If pools merge anyway,
// the other cluster's members are hidden (strangers.go), except for those at a seed address (twin_pings.go).
package gossip

import (
	"cmp"
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// label is the prefix of every packet and stream. Messages without it come from another program or protocol version.
	label = "kbroker-gossip-1"
	// maxMembers is the maximum number of other members.
	maxMembers = 256
	// leaveTimeout is how long a stopping member waits for its leave message to be broadcast.
	leaveTimeout = 500 * time.Millisecond
	// updateTimeout is how long to wait for an update of this member's metadata to be broadcast. The update continues to
	// propagate after the timeout.
	updateTimeout = 200 * time.Millisecond
	// streamTimeout is the timeout of an exchange over TCP. dialTimeout is the connection timeout.
	streamTimeout = 5 * time.Second
	dialTimeout   = 2 * time.Second
)

// Resolver resolves host names. *net.Resolver implements it.
type Resolver interface {
	LookupIPAddr(ctx context.Context, host string) ([]net.IPAddr, error)
}

// Config configures a Gossip.
type Config struct {
	// Sockets are the sockets to listen on; they are closed when Run returns.
	Sockets *Sockets
	// Advertise is the address that other members use to reach the sockets.
	Advertise netip.AddrPort
	// Key is the cluster key. If it is empty, gossip isn't encrypted.
	Key string
	// Join lists the seed addresses (--join), as HOST:PORT.
	Join []string
	// MoreSeeds returns further seed addresses for a round in which no member is at an address of Join. It may be nil.
	MoreSeeds func(ctx context.Context) []string
	// Peers returns the nodes that are also contacted whenever they aren't members. It may be nil.
	Peers func() []Peer
	// Identify returns the directory ID of the process at an internal address. It may be nil.
	Identify func(ctx context.Context, address string) ([16]byte, error)
	Resolver Resolver
	// Self is the initial metadata of this member.
	Self   Member
	Logger *slog.Logger
}

// Gossip is the local member of the gossip protocol. It is inactive until Run is called.
type Gossip struct {
	cfg  Config
	log  *slog.Logger
	name string

	changed    chan struct{} // see Changed
	tried      chan struct{} // see SeedsTried
	memberLeft chan struct{} // signals that a member has left, so that the joiner retries soon
	updated    chan struct{} // signals that this member's metadata must be broadcast
	skipLeave  atomic.Bool   // Run returns without broadcasting a leave message

	mu       sync.Mutex
	self     Member
	members  map[string]Member    // keyed by memberlist node name
	departed map[string]departure // keyed by gossip address
	seeds    map[string]bool      // the seed addresses of the latest round; replaced, and never modified
	logged   map[string]bool      // the cluster IDs and addresses of other clusters that were already logged
	// respondedAt has the seed address at which a twin has acknowledged a ping, by memberlist node name.
	respondedAt map[string]string
}

// departure is a member that has left or become unresponsive.
type departure struct {
	peer Peer
	at   time.Time
}

// New creates a Gossip without starting it.
func New(cfg Config) *Gossip {
	if cfg.Resolver == nil {
		cfg.Resolver = net.DefaultResolver
	}
	var name [16]byte
	_, _ = rand.Read(name[:]) // it never fails

	return &Gossip{
		cfg:         cfg,
		log:         cfg.Logger,
		name:        base64.RawURLEncoding.EncodeToString(name[:]),
		changed:     make(chan struct{}, 1),
		tried:       make(chan struct{}),
		memberLeft:  make(chan struct{}, 1),
		updated:     make(chan struct{}, 1),
		self:        cfg.Self,
		members:     map[string]Member{},
		departed:    map[string]departure{},
		logged:      map[string]bool{},
		respondedAt: map[string]string{},
	}
}

// gossipKey derives the key for gossip from the cluster key.
func gossipKey(key string) ([]byte, error) {
	return hkdf.Key(sha256.New, []byte(key), nil, "kbroker gossip", 32)
}

// Run runs the gossip protocol until ctx is done, then broadcasts a leave message.
func (g *Gossip) Run(ctx context.Context) error {
	t := newTransport(ctx, g.cfg.Sockets, g.cfg.Advertise)
	list, err := g.startMemberlist(t)
	if err != nil {
		return errors.Join(fmt.Errorf("gossip: %w", err), t.Shutdown())
	}

	// Each of these loops runs until ctx is done.
	var loops sync.WaitGroup
	loops.Go(func() { g.broadcastUpdates(ctx, list) })
	loops.Go(func() { g.joinKnownPeers(ctx, list) })
	loops.Go(func() { g.refreshUnformed(ctx, list) })
	loops.Go(func() { g.keepPingingTwins(ctx, list) })
	g.joinOthers(ctx, list)
	loops.Wait()

	if !g.skipLeave.Load() {
		if err := list.Leave(leaveTimeout); err != nil {
			g.log.Debug("timed out announcing that this node is leaving", "error", err)
		}
	}
	return list.Shutdown()
}

// startMemberlist starts the transport and memberlist. Other members can then contact this one, which knows none yet.
func (g *Gossip) startMemberlist(t *transport) (*memberlist.Memberlist, error) {
	c := memberlist.DefaultLANConfig()
	c.Name = g.name
	c.Label = label
	c.Transport = t
	c.AdvertiseAddr, c.AdvertisePort = g.cfg.Advertise.Addr().String(), int(g.cfg.Advertise.Port())
	c.TCPTimeout = streamTimeout
	c.EnableCompression = false
	c.Delegate, c.Events, c.Alive = delegate{g}, delegate{g}, delegate{g}
	c.Logger = log.New(newLogBridge(g.log), "", 0)
	if g.cfg.Key != "" {
		key, err := gossipKey(g.cfg.Key)
		if err != nil {
			return nil, err
		}
		c.SecretKey = key
	}

	t.start()
	return memberlist.Create(c)
}

// SkipLeaveBroadcast makes Run return without broadcasting a leave message, which would take a few gossip rounds. Use
// it when all other members are stopping too.
func (g *Gossip) SkipLeaveBroadcast() { g.skipLeave.Store(true) }

// Changed returns a channel that is signaled when the member list or this member's metadata changes.
func (g *Gossip) Changed() <-chan struct{} { return g.changed }

// SeedsTried returns a channel that is closed once every seed address has been tried.
func (g *Gossip) SeedsTried() <-chan struct{} { return g.tried }

// Members returns the other live members, one per directory ID and sorted by that ID. Members of other clusters are
// excluded.
func (g *Gossip) Members() []Member {
	self := g.Self()
	return slices.DeleteFunc(g.All(), self.inDifferentCluster)
}

// All is like Members, but includes the members with another cluster ID. Like Members, it omits strangers.
func (g *Gossip) All() []Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	isStranger := strangers(g.self, g.seeds, g.members)
	latest := map[[16]byte]Member{}
	for name, m := range g.members {
		if isStranger(m) && !g.hasRespondedAtSeed(name) {
			continue
		}
		if before, ok := latest[m.Directory]; !ok || m.StartedMillis > before.StartedMillis {
			latest[m.Directory] = m
		}
	}
	return slices.SortedFunc(maps.Values(latest), func(a, b Member) int {
		return cmp.Or(slices.Compare(a.Directory[:], b.Directory[:]), cmp.Compare(a.Gossip, b.Gossip))
	})
}

// Self returns this member's metadata.
func (g *Gossip) Self() Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.self
}

// broadcastUpdates broadcasts changes to this member's metadata until ctx is done.
func (g *Gossip) broadcastUpdates(ctx context.Context, list *memberlist.Memberlist) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.updated:
		}
		if err := list.UpdateNode(updateTimeout); err != nil {
			g.log.Debug("timed out announcing this node's updated gossip metadata", "error", err)
		}
	}
}

// Update changes this member's metadata, which is then broadcast asynchronously.
func (g *Gossip) Update(change func(*Member)) {
	g.mu.Lock()
	before := g.self
	change(&g.self)
	for _, m := range g.members { // this member may have just learned its cluster ID
		g.logForeignCluster(m)
	}
	same := before == g.self
	g.mu.Unlock()
	if same {
		return
	}
	wake.Signal(g.changed)
	wake.Signal(g.updated)
}

// delegate receives memberlist's callbacks. They run with memberlist's lock held, so they must not call memberlist.
type delegate struct{ g *Gossip }

// NodeMeta returns this member's encoded metadata.
func (d delegate) NodeMeta(limit int) []byte {
	meta := d.g.Self().encode()
	if len(meta) > limit {
		return nil // can't happen: encode stays below memberlist's limit
	}
	return meta
}

// NotifyMsg, GetBroadcasts, LocalState and MergeRemoteState handle application messages, which this package doesn't
// use.
func (delegate) NotifyMsg([]byte)                {}
func (delegate) GetBroadcasts(_, _ int) [][]byte { return nil }
func (delegate) LocalState(bool) []byte          { return nil }
func (delegate) MergeRemoteState([]byte, bool)   {}

// NotifyAlive rejects a member if its metadata is invalid, or if adding it would exceed maxMembers.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	if n.Name == d.g.name {
		return nil
	}
	if _, err := decodeMember(n.Meta); err != nil {
		return err
	}
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	if _, known := d.g.members[n.Name]; !known && len(d.g.members) >= maxMembers {
		return fmt.Errorf("the limit of %d gossip members has been reached", maxMembers)
	}
	return nil
}

// NotifyJoin is called when a member joins or rejoins.
func (d delegate) NotifyJoin(n *memberlist.Node) { d.updateMember(n, true) }

// NotifyUpdate is called when a member's metadata has changed.
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.updateMember(n, false) }

func (d delegate) updateMember(n *memberlist.Node, joined bool) {
	g := d.g
	if n.Name == g.name {
		return
	}
	m, err := decodeMember(n.Meta)
	if err != nil {
		return // can't happen: NotifyAlive rejects it
	}
	m.Gossip = n.Address()
	g.mu.Lock()
	g.members[n.Name] = m
	delete(g.departed, m.Gossip)
	g.logForeignCluster(m)
	g.mu.Unlock()
	if joined {
		g.log.Info("gossip member joined", "address", m.Gossip, "node", m.NodeID, "cluster", m.ClusterID)
	}
	wake.Signal(g.changed)
}

// NotifyLeave is called when a member has left or is unresponsive.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	g := d.g
	m, departed := g.removeMember(n.Name)
	if !departed {
		return
	}
	// memberlist doesn't report whether the member left or stopped responding.
	g.log.Info("gossip member left or is unresponsive", "address", m.Gossip, "node", m.NodeID)
	wake.Signal(g.changed)
	wake.Signal(g.memberLeft)
}

// removeMember removes a member, and reports whether its broker has departed. That isn't so if a newer process of the
// same broker has already joined. The address of a departed broker is remembered, so that joinOthers retries it,
// unless it belongs to another cluster.
func (g *Gossip) removeMember(name string) (m Member, departed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m, known := g.members[name]
	if !known {
		return m, false
	}
	delete(g.members, name)
	delete(g.respondedAt, name)

	for _, other := range g.members {
		if other.Directory == m.Directory {
			return m, false
		}
	}
	isForeign := g.self.inDifferentCluster(m) || g.self.isTwin(m)
	if len(g.departed) < maxMembers && !isForeign {
		g.departed[m.Gossip] = departure{peer: m.PeerAtIP(), at: time.Now()}
	}
	return m, true
}
