package broker

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/formation"
	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/config"
)

// loadInterval is how often a broker reports how many partitions it leads.
const loadInterval = 10 * time.Second

// discovery is how the brokers of a cluster find each other: gossipDiscovery or staticDiscovery.
type discovery interface {
	// locate fills in c with this broker's internal address and any preconfigured information about the other brokers.
	locate(ctx context.Context, c *formation.Config) error
	// start announces this broker to the others until ctx is done.
	start(ctx context.Context, s *state)
	// form joins or bootstraps a cluster, which determines this broker's cluster ID and node ID.
	form(ctx context.Context, s *state) (*formation.Formed, error)
	// members returns what the other live brokers report about themselves.
	members() []gossip.Member
	// vouchesFor reports whether the process with this directory ID may be of this cluster. A node with a new disk is
	// discovered before it joins, but a node of another deployment isn't.
	vouchesFor(directory [16]byte) bool
	// reportLoad periodically publishes this broker's load, and remembers the other nodes' addresses, until ctx is done.
	reportLoad(ctx context.Context, n *cluster.Node) error
	// skipLeaveBroadcast makes this broker leave without notifying the others.
	skipLeaveBroadcast()
	close()
}

// staticDiscovery is the discovery for in-process brokers, which know each other in advance.
type staticDiscovery struct{ *Cluster }

func (d staticDiscovery) locate(_ context.Context, c *formation.Config) error {
	c.ClusterID, c.InitialVoters = d.ID, d.InitialVoters
	for _, f := range d.InitialVoters {
		if f.NodeID == c.NodeID {
			c.Internal = f.Internal
		}
	}
	return nil
}

func (staticDiscovery) form(ctx context.Context, s *state) (*formation.Formed, error) {
	return s.membership.formation.Run(ctx, nil)
}

func (staticDiscovery) start(context.Context, *state)                   {}
func (staticDiscovery) members() []gossip.Member                        { return nil }
func (staticDiscovery) vouchesFor([16]byte) bool                        { return true }
func (staticDiscovery) reportLoad(context.Context, *cluster.Node) error { return nil }
func (staticDiscovery) skipLeaveBroadcast()                             {}
func (staticDiscovery) close()                                          {}

// gossipDiscovery is the discovery for brokers in separate processes.
type gossipDiscovery struct {
	cfg      *config.Cluster
	log      *slog.Logger
	resolver gossip.Resolver // nil means the system's resolver

	sockets      *gossip.Sockets
	internalPort int
	// gossipAddress and internalAddress are where other brokers reach this one.
	gossipAddress   netip.AddrPort
	internalAddress string
	gossip          *gossip.Gossip
	known           *formation.KnownPeers
	// rememberFailed is true if the latest attempt to store the known peers has failed.
	rememberFailed bool
}

// bind binds the gossip port and the internal port. If either fails, neither remains bound. The caller must close the
// internal listener.
func (d *gossipDiscovery) bind(ctx context.Context) (internal net.Listener, err error) {
	if d.sockets, err = gossip.Listen(ctx, d.cfg.Gossip); err != nil {
		return nil, listen.Error("gossip", d.cfg.Gossip, err, listen.FreeAddressRemedy)
	}
	if internal, err = listen.TCP(ctx, d.cfg.Internal); err != nil {
		d.close()
		return nil, listen.Error("internal", d.cfg.Internal, err, listen.FreeAddressRemedy)
	}
	d.internalPort = internal.Addr().(*net.TCPAddr).Port
	return internal, nil
}

func (d *gossipDiscovery) locate(ctx context.Context, c *formation.Config) error {
	err := d.findAddresses(ctx)
	c.Internal = d.internalAddress
	return err
}

func (d *gossipDiscovery) start(ctx context.Context, s *state) {
	var err error
	if d.known, err = formation.OpenKnownPeers(s.metadataFS, s.metadataDir, d.cfg.Join); err != nil {
		d.log.Warn("cannot read the last known addresses of the other nodes; using only --join", "error", err)
	}

	// This is what the others see until form has returned. A node with data is a member of its cluster from the start.
	f := s.membership.formation
	nodeID, clusterID := f.Known()
	self := gossip.Member{
		Directory:     f.Directory(),
		NodeID:        nodeID,
		ClusterID:     clusterID,
		Formed:        f.HasData(),
		Expect:        f.Expect(),
		Internal:      d.internalAddress,
		Rack:          s.broker.cfg.Static.String("broker.rack"),
		Version:       s.broker.cfg.Version,
		StartedMillis: time.Now().UnixMilli(),
	}

	if self.Formed {
		self.Formation = quorum.ReadStoredFormation(s.metadataFS, s.metadataDir)
	}

	d.gossip = gossip.New(gossip.Config{
		Sockets:   d.sockets,
		Advertise: d.gossipAddress,
		Key:       string(d.cfg.Key),
		Join:      fixedSeeds(d.cfg),
		MoreSeeds: func(ctx context.Context) []string { return otherSeeds(ctx, d.cfg.Controllers, acceptsConnections) },
		Peers:     func() []gossip.Peer { return slices.Concat(d.known.List(), s.broker.options.meeting.peers()) },
		Identify:  s.membership.peers.Identify,
		Resolver:  d.resolver,
		Self:      self,
		Logger:    d.log,
	})
	s.running.Go(func() error { return d.gossip.Run(ctx) })
}

func (d *gossipDiscovery) form(ctx context.Context, s *state) (*formation.Formed, error) {
	d.log.Info("looking for the cluster",
		"gossip", d.gossipAddress.String(), "internal", d.internalAddress, "encrypted", d.cfg.Key != "", "join", d.cfg.Join)
	formed, err := d.runFormation(ctx, s.membership.formation)
	if err != nil {
		return nil, err
	}

	// From now on, new nodes may send their join requests to this one.
	d.gossip.Update(func(self *gossip.Member) {
		self.NodeID, self.ClusterID = formed.NodeID, formed.ClusterID
		self.Formed = true
	})
	s.broker.view.SetMembers(d.members)
	return formed, nil
}

func (d *gossipDiscovery) reportLoad(ctx context.Context, n *cluster.Node) error {
	ticker := time.NewTicker(loadInterval)
	defer ticker.Stop()

	d.publishLoad(n)
	for {
		d.rememberPeers(n.Image())
		select {
		case <-ctx.Done():
			return nil
		case <-d.gossip.Changed():
		case <-ticker.C:
			d.publishLoad(n)
		}
	}
}

// publishLoad updates the fields of this broker's gossip metadata that come from the node.
func (d *gossipDiscovery) publishLoad(n *cluster.Node) {
	img := n.Image()
	leaderships := uint32(0)
	for _, name := range img.TopicNames() {
		for _, p := range img.Topic(name).Partitions {
			if p.Leader == n.NodeID() {
				leaderships++
			}
		}
	}

	deletedEarly := n.DiskStats().EarlyDroppedBytes
	diskTooSlow := n.SyncStats().DiskTooSlow()
	d.gossip.Update(func(self *gossip.Member) {
		self.Load = leaderships
		self.DeletedEarlyBytes = deletedEarly
		self.DiskTooSlow = diskTooSlow
		self.ClusterID = cmp.Or(self.ClusterID, img.ClusterID)
		self.Formation = cmp.Or(img.FormationDigest(), self.Formation)
	})
}

// rememberPeers stores the addresses of the other nodes for the next startup.
func (d *gossipDiscovery) rememberPeers(img *metadata.Image) {
	err := d.known.Update(d.members(), func(id int32) bool {
		return img.ClusterID == "" || img.Broker(id) != nil || img.Controller(id) != nil // no ID: not loaded yet
	})
	if err != nil && !d.rememberFailed {
		d.log.Warn("cannot store the addresses of the other nodes; retrying", "error", err)
	}
	d.rememberFailed = err != nil
}

func (d *gossipDiscovery) vouchesFor(directory [16]byte) bool {
	return slices.ContainsFunc(d.members(), func(m gossip.Member) bool { return m.Directory == directory })
}

func (d *gossipDiscovery) members() []gossip.Member { return d.gossip.Members() }
func (d *gossipDiscovery) skipLeaveBroadcast()      { d.gossip.SkipLeaveBroadcast() }

// close closes the gossip sockets. The error is ignored, because they are already closed if gossip was started.
func (d *gossipDiscovery) close() { _ = d.sockets.Close() }

// findAddresses determines the addresses at which other brokers reach this one's gossip and internal ports.
func (d *gossipDiscovery) findAddresses(ctx context.Context) error {
	internalHost, _, _ := net.SplitHostPort(d.cfg.Internal)
	gossipHost, _, _ := net.SplitHostPort(d.cfg.Gossip)
	ip, err := listen.HostIP(ctx, d.resolver, cmp.Or(d.cfg.Advertise, listen.ReachableHost(gossipHost)), d.log)
	if err != nil {
		return fmt.Errorf("cluster-advertise: can't resolve this broker's host name: %w; use a host name that resolves", err)
	}
	onAllAddresses := listen.ReachableHost(gossipHost) == ""
	if !ip.IsValid() || onAllAddresses && listen.MisleadsOtherMachines(ctx, d.resolver, d.cfg.Advertise, ip, d.cfg.Join) {
		ip = listen.OwnAddress(ctx, d.cfg.Join)
	}
	host := cmp.Or(d.cfg.Advertise, listen.ReachableHost(internalHost), ip.String())
	d.internalAddress = net.JoinHostPort(host, strconv.Itoa(d.internalPort))
	d.gossipAddress = netip.AddrPortFrom(ip, uint16(d.sockets.Port()))
	return nil
}
