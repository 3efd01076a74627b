package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/formation"
	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/peers"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/broker/security"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
)

const (
	// nodeWait is how long an incoming Raft message is held while this broker's node is still starting.
	nodeWait = time.Second
)

// membership manages this broker's cluster membership: discovery, the internal port, and the node's identity. It starts
// before the data directories are opened, because they record the node ID and cluster ID. At shutdown, discovery stops
// first, and the connections to other brokers are closed only after the node has stopped.
//
// membership receives requests from other brokers and dispatches them to the cluster bootstrap (package formation) or
// to the node. Until the node exists, requests for the node get an empty response, and Raft messages wait for up to
// nodeWait.
type membership struct {
	cfg       *config.Cluster
	log       *slog.Logger
	discovery discovery
	internal  net.Listener // nil once the peers server has taken it over
	dial      func(ctx context.Context, network, address string) (net.Conn, error)
	// host is the host at which other brokers reach this one.
	// address is host with the internal port.
	host, address string

	formation *formation.Formation
	peers     *peers.Peers
	formed    *formation.Formed
	node      atomic.Pointer[cluster.Node]
	started   chan struct{} // closed when node is set

	stopDiscovery context.CancelFunc
	stopPeers     context.CancelFunc
	served        chan struct{} // closed when the peers server has stopped
}

// bindMembership binds the gossip and internal ports. It does nothing for a standalone broker.
func (s *state) bindMembership(ctx context.Context) error {
	if s.broker.cfg.Cluster == nil {
		return nil
	}
	m := &membership{
		cfg:           s.broker.cfg.Cluster,
		log:           s.broker.loggers.Logger("cluster"),
		started:       make(chan struct{}),
		stopDiscovery: func() {},
		stopPeers:     func() {},
	}

	if inProcess := s.broker.options.Cluster; inProcess != nil {
		m.discovery = staticDiscovery{inProcess}
		m.internal = inProcess.Listener
		m.dial = inProcess.Dial
	} else {
		d := &gossipDiscovery{cfg: m.cfg, log: m.log, resolver: s.broker.options.Resolver}
		internal, err := d.bind(ctx)
		if err != nil {
			return err
		}
		m.discovery = d
		m.internal = internal
		m.dial = listen.DialFrom(m.cfg.Internal)
	}
	s.membership = m
	return nil
}

// startMembership determines this broker's node ID and cluster ID. It blocks until the broker has joined or
// bootstrapped a cluster, without a timeout. It does nothing for a standalone broker.
func (s *state) startMembership(ctx context.Context) error {
	m := s.membership
	if m == nil {
		return nil
	}

	formationConfig := s.formationConfig()
	if err := m.discovery.locate(ctx, &formationConfig); err != nil {
		return err
	}
	m.address = formationConfig.Internal
	m.host, _, _ = net.SplitHostPort(m.address)
	if names := listen.LocalListeners(s.broker.cfg.Listeners, m.host); len(names) > 0 {
		m.log.Warn("remote clients can't connect because this broker listens on loopback only; pass --listen 0.0.0.0:PORT",
			"listeners", names, "brokers_come_to", m.host)
	}

	if err := s.formCluster(ctx, formationConfig); err != nil {
		return err
	}
	if s.replaces { // after a reset, the broker already knows its node ID and cluster ID
		return nil
	}
	if err := s.broker.setIdentity(m.formed); err != nil {
		return err
	}
	m.log.Info("joined the cluster", "cluster", m.formed.ClusterID, "node", m.formed.NodeID)
	return nil
}

// formationConfig returns the configuration of package formation, except for what discovery.locate fills in.
func (s *state) formationConfig() formation.Config {
	m, cfg := s.membership, s.broker.cfg
	return formation.Config{
		FS:             s.metadataFS,
		MetadataDir:    s.metadataDir,
		DataDirs:       s.dirs,
		NodeID:         cfg.NodeID,
		ClusterID:      cfg.ClusterID,
		NewClusterID:   cfg.Static.NewCluster().ID,
		Expect:         m.cfg.BootstrapExpect,
		AwaitsFirstPod: m.cfg.AwaitsFirstPod,
		Controller:     cfg.Static.ControllerOnly(),
		Logger:         m.log,
		// m.peers doesn't exist yet: it needs the directory ID, which formation reads.
		Call: func(ctx context.Context, address string, request []byte) ([]byte, error) {
			return m.peers.CallAddress(ctx, address, request)
		},
	}
}

// formCluster starts discovery and the internal port, and returns once this node has resumed in, joined or bootstrapped
// a cluster. The result is in membership.formed.
func (s *state) formCluster(ctx context.Context, cfg formation.Config) error {
	m := s.membership

	// Lock the metadata directory here, because the cluster bootstrap reads and writes it before dirs.Manager takes its
	// own lock.
	lock, err := s.lockMetadata()
	if err != nil {
		return err
	}
	// The error is ignored, because the lock is released at process exit anyway.
	defer func() { _ = lock.Close() }()

	if m.formation, err = formation.Open(cfg); err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	s.broker.view.SetFormation(m.formation)

	if err := s.newPeers(); err != nil {
		return err
	}
	s.serveMembership(ctx)

	m.formed, err = m.discovery.form(ctx, s)
	if errors.Is(err, formation.ErrRejected) {
		return fmt.Errorf("cluster: %w", err)
	}
	return err
}

// newPeers creates the client and server for the internal port.
func (s *state) newPeers() error {
	m, f := s.membership, s.membership.formation
	isBroker, err := security.BrokerCertificates(s.broker.cfg, m.log)
	if err != nil {
		return err
	}

	m.peers, err = peers.New(peers.Config{
		NodeID:     func() int32 { id, _ := f.Identity(); return id },
		ClusterID:  func() string { _, id := f.Identity(); return id },
		Directory:  f.Directory(),
		Instance:   quorum.InstanceOf(s.incarnation),
		Replaced:   m.replaced,
		Unexpected: m.unexpected,
		Key:        []byte(m.cfg.Key),
		CertFile:   m.cfg.CertFile,
		KeyFile:    m.cfg.KeyFile,
		CAFile:     m.cfg.CAFile,
		IsBroker:   isBroker,
		Address:    m.addressOf,
		Dial:       m.dial,
		Logger:     s.broker.loggers.Logger("peers"),
	})
	if err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	s.broker.view.SetPeers(m.peers)

	// Each handler takes its own requests, and passes the others on: backups, the schema registry, the membership.
	m.peers.SetHandler(backupCalls{registryCalls{m, s.broker.registry.service}, s.broker})
	return nil
}

// setIdentity puts the node ID and cluster ID that formation has determined into the broker's configuration.
func (b *Broker) setIdentity(formed *formation.Formed) (err error) {
	if b.cfg, err = b.cfg.WithNodeID(formed.NodeID); err != nil {
		return err
	}
	b.cfg.ClusterID = cmp.Or(formed.ClusterID, b.cfg.ClusterID)
	b.endpoints.SetNodeID(b.cfg.NodeID)
	b.view.SetConfig(b.cfg)
	return nil
}

// serveMembership starts discovery and the peers server. They must outlive the components that use them, so they have
// their own contexts.
func (s *state) serveMembership(ctx context.Context) {
	m := s.membership
	discoveryCtx, stopDiscovery := context.WithCancel(context.WithoutCancel(ctx))
	m.stopDiscovery = stopDiscovery
	m.discovery.start(discoveryCtx, s)

	peersCtx, stopPeers := context.WithCancel(context.WithoutCancel(ctx))
	m.stopPeers = stopPeers
	m.served = make(chan struct{})
	internal := m.internal
	m.internal = nil
	failed := make(chan error, 1)
	go func() {
		defer close(m.served)
		if err := m.peers.Serve(peersCtx, internal); err != nil {
			failed <- err
		}
	}()

	// Make the broker fail if the internal port fails. On shutdown, this goroutine exits without waiting for the port to
	// close, because the node still sends its last messages over that port.
	s.running.Go(func() error {
		select {
		case err := <-failed:
			return err
		case <-discoveryCtx.Done():
			return nil
		}
	})
}

// configure fills in the cluster-related fields of a node's configuration. It does nothing for a standalone broker.
func (m *membership) configure(s *state, c *cluster.Config) {
	if m == nil {
		return
	}
	c.Transport = m.peers
	c.Instance = m.peers.Instance()
	c.Internal = m.address
	c.Directory = m.formation.Directory()
	c.Voters = m.formed.Voters
	c.JoinedExisting = m.formed.JoinedExisting()
	c.VotePolicy = s.broker.options.meeting.votePolicy()
	c.LeadershipDelay = m.cfg.LeadershipDelay
	c.Discovered = m.discovered
	c.Endpoints = listen.RegisteredEndpoints(s.broker.cfg.Listeners, m.host, s.broker.boundPort)
	if !c.Static.ControllerOnly() {
		c.DialReplica = m.peers.Dial
		c.DisconnectClients = func() { s.broker.server.DisconnectAll() }
	}
}

// setNode starts routing other brokers' requests to the node.
func (m *membership) setNode(n *cluster.Node) {
	if m == nil {
		return
	}
	m.node.Store(n)
	close(m.started)
	m.formation.SetJoiner(n.Join)
}

// listener returns the listener for Kafka protocol connections from other brokers. A standalone broker has none.
func (m *membership) listener() []wire.Listener {
	if m == nil {
		return nil
	}
	return []wire.Listener{{Name: listen.InternalName, Net: m.peers.Listener(), Internal: true}}
}

// dialer returns a function that opens a Kafka protocol connection to another broker, or nil for a standalone broker.
func (m *membership) dialer() func(ctx context.Context, node int32) (net.Conn, error) {
	if m == nil {
		return nil
	}
	return m.peers.Dial
}

// leave notifies the other brokers that this one is leaving, unless all of them are stopping too.
func (m *membership) leave() {
	if m == nil {
		return
	}
	if n := m.node.Load(); n != nil && n.AllBrokersStopping() {
		m.discovery.skipLeaveBroadcast()
	}
	m.stopDiscovery()
}

// stop closes what is still open. All other components must have stopped.
func (m *membership) stop() {
	if m == nil {
		return
	}
	m.stopDiscovery()
	m.stopPeers()
	if m.served != nil {
		<-m.served
	}
	m.discovery.close()
	if m.internal != nil {
		_ = m.internal.Close()
	}
}

// Raft delivers another broker's Raft message to the node, waiting briefly for the node to start. When brokers start at
// the same time, the first one that is up starts an election immediately. If the others dropped its vote request, the
// election would be delayed by a full election timeout.
func (m *membership) Raft(from int32, message []byte) {
	select {
	case <-m.started:
	default:
		t := time.NewTimer(nodeWait)
		select {
		case <-m.started:
		case <-t.C:
		}
		t.Stop()
	}
	if n := m.node.Load(); n != nil {
		n.Raft(from, message)
	}
}

// Call handles another broker's request.
func (m *membership) Call(ctx context.Context, from int32, request []byte) []byte {
	if isFormationRequest(request) {
		return m.formation.HandleRequest(ctx, request)
	}
	if n := m.node.Load(); n != nil {
		return n.Call(ctx, from, request)
	}
	return nil
}

func isFormationRequest(request []byte) bool {
	if len(request) == 0 {
		return false
	}
	kind := formation.Kind(request[0])
	return kind >= formation.FirstKind && kind <= formation.LastKind
}

// Lost notifies the node that another broker's process has exited.
func (m *membership) Lost(exit peers.Exit) {
	if n := m.node.Load(); n != nil {
		n.Lost(quorum.ProcessExit(exit))
	}
}

// discovered implements cluster.Config.Discovered.
func (m *membership) discovered() (nodes []int32) {
	for _, member := range m.discovery.members() {
		if member.Formed && member.ClusterID == m.formed.ClusterID {
			nodes = append(nodes, member.NodeID)
		}
	}
	return nodes
}

// addressOf returns the address of another broker's internal port. It prefers gossip, which is the most recent source,
// then the cluster's metadata, then the address that the cluster was formed with.
func (m *membership) addressOf(node int32) string {
	info, controller := m.registered(node)
	if member := memberOf(m.discovery.members(), node, info); member.Internal != "" {
		return member.Internal
	}
	if info != nil && info.Internal != "" {
		return info.Internal
	}
	if controller != nil && controller.Internal != "" {
		return controller.Internal
	}
	for _, f := range m.formation.InitialVoters() {
		if f.NodeID == node {
			return f.Internal
		}
	}
	return ""
}

// registered returns a node's registration as a broker or as a dedicated controller. Both are nil if the node isn't
// registered.
func (m *membership) registered(node int32) (*metadata.BrokerInfo, *metadata.ControllerInfo) {
	if n := m.node.Load(); n != nil {
		img := n.Image()
		return img.Broker(node), img.Controller(node)
	}
	return nil, nil
}

// replaced reports whether another node has taken over a node ID: that is, whether an unfenced broker or a dedicated
// controller is registered under this node ID with a different directory ID.
func (m *membership) replaced(node int32, directory [16]byte) bool {
	info, controller := m.registered(node)
	if controller != nil {
		return controller.Directory != directory
	}
	return info != nil && !info.Fenced && info.Directory != (metadata.DirectoryID{}) && info.Directory != directory
}

// unexpected implements peers.Config.Unexpected.
func (m *membership) unexpected(node int32, directory [16]byte) bool {
	info, _ := m.registered(node)
	if info != nil && info.Directory == directory {
		return false
	}
	// A restore registers its brokers without directories.
	hasOther := info != nil && info.Directory != (metadata.DirectoryID{})
	if !hasOther {
		hasOther = memberOf(m.discovery.members(), node, info).Internal != ""
	}
	return hasOther && !m.discovery.vouchesFor(directory)
}

// memberOf returns the gossip member with the given node ID. Two members can have the same node ID if a replaced
// process is still running, for example because it was paused. memberOf then returns the one that is registered and
// unfenced. If neither is, it returns the most recently started process, which is about to register.
func memberOf(members []gossip.Member, node int32, registered *metadata.BrokerInfo) (latest gossip.Member) {
	isUnfenced := registered != nil && !registered.Fenced
	for _, m := range members {
		if m.NodeID != node || !m.Formed || m.Internal == "" {
			continue
		}
		if isUnfenced && registered.Directory == m.Directory {
			return m
		}
		if latest.Internal == "" || m.StartedMillis > latest.StartedMillis {
			latest = m
		}
	}
	return latest
}
