// Package gossip tells a broker which other brokers are alive, at which addresses and of which cluster, by means of
// hashicorp/memberlist. It only informs: it doesn't decide who leads, who is in sync, or who belongs to the cluster.
//
// With a cluster key, every packet and stream is encrypted and authenticated (AES-256-GCM, with a key derived from the
// cluster key). Messages without that key are dropped and logged at most once a minute.
//
// Each process is a new member with a random name, so a broker that comes back at another address has no conflict with
// its old self. Of two members with the same directory, the one that started last counts.
//
// Memberlist's goroutines call the delegate, which keeps the members under a mutex. One goroutine joins other members:
// it resolves the names to join periodically, and never stops trying to reach missing members, at intervals that
// grow up to a limit. So a cluster recovers from a network partition.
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
	// label begins every packet and stream. Those without it are from strangers or another version.
	label = "kbroker-gossip-1"
	// maxMembers is how many other members can be known.
	maxMembers = 256
	// leaveTimeout is how long a stopping member waits for others to learn that it leaves.
	leaveTimeout = 500 * time.Millisecond
	// updateTimeout is how long an update of this member's data waits until others have heard it; it spreads afterwards,
	// too.
	updateTimeout = 200 * time.Millisecond
	// streamTimeout is how long an exchange over TCP may take, dialTimeout how long connecting may take.
	streamTimeout = 5 * time.Second
	dialTimeout   = 2 * time.Second
)

// Resolver looks up the addresses of a name; *net.Resolver is one.
type Resolver interface {
	LookupIPAddr(ctx context.Context, host string) ([]net.IPAddr, error)
}

// Config configures a Gossip.
type Config struct {
	// Sockets are the sockets to listen on; they are closed when Run ends.
	Sockets *Sockets
	// Advertise is the address at which others reach the sockets.
	Advertise netip.AddrPort
	// Key is the cluster key; empty: nothing is encrypted.
	Key string
	// Join are the addresses to join, HOST:PORT.
	Join     []string
	Resolver Resolver
	// Self is what this member announces at first.
	Self   Member
	Logger *slog.Logger
}

// Gossip is this process as a member of the gossip. New starts nothing; Run does.
type Gossip struct {
	cfg  Config
	log  *slog.Logger
	name string

	changed chan struct{}
	tried   chan struct{}
	kick    chan struct{} // a member has gone: look for it soon
	updated chan struct{} // this member's data changed and have to be announced
	untold  atomic.Bool   // Run ends without telling the others

	mu      sync.Mutex
	self    Member
	members map[string]Member    // by memberlist's name
	former  map[string]time.Time // addresses of members that have gone, and when that was
	foreign map[string]bool      // other clusters that were logged
}

// New returns a Gossip that does nothing yet.
func New(cfg Config) *Gossip {
	if cfg.Resolver == nil {
		cfg.Resolver = net.DefaultResolver
	}
	var name [16]byte
	_, _ = rand.Read(name[:]) // it never fails
	return &Gossip{
		cfg: cfg, log: cfg.Logger, name: base64.RawURLEncoding.EncodeToString(name[:]),
		changed: make(chan struct{}, 1), tried: make(chan struct{}), kick: make(chan struct{}, 1),
		updated: make(chan struct{}, 1),
		self:    cfg.Self, members: map[string]Member{}, former: map[string]time.Time{}, foreign: map[string]bool{},
	}
}

// gossipKey derives the key for gossip from the cluster key.
func gossipKey(key string) ([]byte, error) {
	return hkdf.Key(sha256.New, []byte(key), nil, "kbroker gossip", 32)
}

// Run gossips until ctx ends, then tells the others that this member leaves.
func (g *Gossip) Run(ctx context.Context) error {
	t := newTransport(ctx, g.cfg.Sockets, g.cfg.Advertise)
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label, c.Transport = g.name, label, t
	c.AdvertiseAddr, c.AdvertisePort = g.cfg.Advertise.Addr().String(), int(g.cfg.Advertise.Port())
	c.TCPTimeout, c.EnableCompression = streamTimeout, false
	c.Delegate, c.Events, c.Alive = delegate{g}, delegate{g}, delegate{g}
	c.Logger = log.New(newLogBridge(g.log), "", 0)
	if g.cfg.Key != "" {
		key, err := gossipKey(g.cfg.Key)
		if err != nil {
			return errors.Join(fmt.Errorf("gossip: %w", err), t.Shutdown())
		}
		c.SecretKey = key
	}
	t.start()
	list, err := memberlist.Create(c)
	if err != nil {
		return errors.Join(fmt.Errorf("gossip: %w", err), t.Shutdown())
	}
	var announcing sync.WaitGroup
	announcing.Go(func() { g.announce(ctx, list) })
	g.joinOthers(ctx, list)
	announcing.Wait()
	if g.untold.Load() {
		return list.Shutdown()
	}
	if err := list.Leave(leaveTimeout); err != nil {
		g.log.Debug("leave message not yet acknowledged", "error", err)
	}
	return list.Shutdown()
}

// LeaveUntold makes Run end without telling the others, which takes a few rounds of gossip. It is for when all others
// stop, too.
func (g *Gossip) LeaveUntold() { g.untold.Store(true) }

// Changed receives a value after the members, or this member's own data, have changed.
func (g *Gossip) Changed() <-chan struct{} { return g.changed }

// Tried is closed once every name to join was tried.
func (g *Gossip) Tried() <-chan struct{} { return g.tried }

// Members returns the other live members, one for each directory and sorted by it, without those of other clusters.
func (g *Gossip) Members() []Member {
	own := g.Self().ClusterID
	return slices.DeleteFunc(g.All(), func(m Member) bool { return own != "" && m.ClusterID != "" && m.ClusterID != own })
}

// All is Members including those of other clusters.
func (g *Gossip) All() []Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	newest := map[[16]byte]Member{}
	for _, m := range g.members {
		if before, ok := newest[m.Directory]; !ok || m.StartedMillis > before.StartedMillis {
			newest[m.Directory] = m
		}
	}
	return slices.SortedFunc(maps.Values(newest), func(a, b Member) int {
		return cmp.Or(slices.Compare(a.Directory[:], b.Directory[:]), cmp.Compare(a.Gossip, b.Gossip))
	})
}

// Self returns what this member announces.
func (g *Gossip) Self() Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.self
}

// announce tells the others of changes to this member's data, until ctx ends.
func (g *Gossip) announce(ctx context.Context, list *memberlist.Memberlist) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.updated:
		}
		if err := list.UpdateNode(updateTimeout); err != nil {
			g.log.Debug("member update not yet acknowledged", "error", err)
		}
	}
}

// Update changes what this member announces; the others learn it soon.
func (g *Gossip) Update(change func(*Member)) {
	g.mu.Lock()
	before := g.self
	change(&g.self)
	for _, m := range g.members {
		g.noteForeign(m)
	}
	same := before == g.self
	g.mu.Unlock()
	if same {
		return
	}
	wake.Signal(g.changed)
	wake.Signal(g.updated)
}

// noteForeign logs, once for each other cluster, that its members are ignored. mu is held.
func (g *Gossip) noteForeign(m Member) {
	own := g.self.ClusterID
	if own == "" || m.ClusterID == "" || m.ClusterID == own || g.foreign[m.ClusterID] || len(g.foreign) >= maxMembers {
		return
	}
	g.foreign[m.ClusterID] = true
	g.log.Warn("ignoring a member of another cluster", "address", m.Gossip, "its_cluster", m.ClusterID, "cluster", own)
}

// delegate gets memberlist's callbacks. They run with memberlist's lock held, so they must not call memberlist.
type delegate struct{ g *Gossip }

// NodeMeta returns what this member announces.
func (d delegate) NodeMeta(limit int) []byte {
	meta := d.g.Self().encode()
	if len(meta) > limit {
		return nil // can't happen: encode stays below memberlist's limit
	}
	return meta
}

// NotifyMsg, GetBroadcasts, LocalState and MergeRemoteState are for messages of the application. There are none.
func (delegate) NotifyMsg([]byte)                {}
func (delegate) GetBroadcasts(_, _ int) [][]byte { return nil }
func (delegate) LocalState(bool) []byte          { return nil }
func (delegate) MergeRemoteState([]byte, bool)   {}

// NotifyAlive rejects a member whose metadata is invalid, and one that would exceed maxMembers.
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
		return fmt.Errorf("the limit of %d gossip members is reached", maxMembers)
	}
	return nil
}

// NotifyJoin is called for a new member, or one that is back.
func (d delegate) NotifyJoin(n *memberlist.Node) { d.updateMember(n, true) }

// NotifyUpdate is called when a member's data have changed.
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
	delete(g.former, m.Gossip)
	g.noteForeign(m)
	g.mu.Unlock()
	if joined {
		g.log.Info("member joined", "address", m.Gossip, "node", m.NodeID, "cluster", m.ClusterID)
	}
	wake.Signal(g.changed)
}

// NotifyLeave is called when a member has left or is unresponsive.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	g := d.g
	g.mu.Lock()
	m, known := g.members[n.Name]
	delete(g.members, n.Name)
	back := false // a newer process of the same broker is a member already
	for _, other := range g.members {
		back = back || other.Directory == m.Directory
	}
	if known && !back && len(g.former) < maxMembers {
		g.former[m.Gossip] = time.Now()
	}
	g.mu.Unlock()
	if !known || back {
		return
	}
	// memberlist doesn't tell which of the two happened
	g.log.Info("member left or is unresponsive", "address", m.Gossip, "node", m.NodeID)
	wake.Signal(g.changed)
	wake.Signal(g.kick)
}
