package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/internal/auth/audit"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/broker/security"
	"github.com/kbroker/kbroker/internal/broker/status"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/storage/dirs"
)

// Start brings a broker up and returns once it is ready. If it fails, nothing is left running.
func Start(ctx context.Context, cfg *config.Config, log *slog.Logger) (*Broker, error) {
	return StartWith(ctx, cfg, log, Options{})
}

// StartWith is like Start, with options.
func StartWith(ctx context.Context, cfg *config.Config, log *slog.Logger, options Options) (*Broker, error) {
	if cfg.StartRefusal != nil {
		return nil, cfg.StartRefusal
	}
	b := newBroker(ctx, cfg, log, options)
	b.startErr = b.start(ctx)
	if b.startErr != nil {
		return nil, errors.Join(b.startErr, b.Stop())
	}
	return b, nil
}

// newBroker creates a broker and its first state. It binds no port and touches no file. Stop works at any point from
// then on, so that it can undo a partial startup.
func newBroker(ctx context.Context, cfg *config.Config, log *slog.Logger, options Options) *Broker {
	if options.Clock == nil {
		options.Clock = clock.New()
	}
	if options.History == nil {
		options.History = new(reset.History)
	}

	loggers := logger.New(log.Handler(), cfg.LogLevel, componentLoggers...)
	b := &Broker{
		cfg:       cfg,
		options:   options,
		loggers:   loggers,
		log:       loggers.Logger("broker"),
		stateLock: make(chan struct{}, 1),
		stopWire:  func() {},
		stopHTTP:  func() {},

		denials:        audit.NewDenials(loggers.Logger("handlers")),
		rebalanceLines: logger.NewLimiter(loggers.Logger("groupcoord"), maxRebalanceLines, maxRebalanceLinesPerGroup),
	}
	// ctx applies only to startup. The components keep running until Stop.
	b.components, b.failed = errgroup.WithContext(context.WithoutCancel(ctx))
	b.view = status.NewView(cfg, statusSource{b})
	if options.meeting != nil {
		b.view.SetSeparateClusters(options.meeting.problem)
	}

	first := newState(b)
	first.propagateFailure()
	b.current.Store(first)

	b.control = options.Control
	if b.control == nil {
		b.control = control.New(control.Config{
			Brokers:  b.controlledBrokers,
			States:   b,
			Clusters: options.Clusters,
			Operator: b.ownOperator(),
			Logger:   loggers.Logger("httpapi"),
		})
	}
	b.control.OnDisconnected(options.History)
	return b
}

// start performs the steps that the package documentation lists.
func (b *Broker) start(ctx context.Context) error {
	startedAt := time.Now()
	s := b.current.Load()
	b.logSettings()

	// Find mistakes in the configuration, and ports that are in use, before the data is opened.
	if err := security.CheckSASL(b.cfg); err != nil {
		return err
	}
	if err := b.readSetup(); err != nil {
		return err
	}
	if err := b.openTieredStore(); err != nil {
		return err
	}
	if err := b.bindPorts(ctx, s); err != nil {
		return err
	}

	// HTTP comes first, so that liveness probes succeed while the broker looks for its cluster or recovers its logs.
	b.endpoints = listen.NewEndpoints(b.cfg, b.view.HasPeers)
	if err := b.startHTTP(ctx); err != nil {
		return err
	}

	if err := s.open(ctx); err != nil {
		return err
	}
	if len(b.cfg.Listeners) > 0 { // a dedicated controller serves no clients
		if err := b.startServingClients(ctx, s); err != nil {
			return err
		}
	}

	b.ready.Store(true)
	b.logReady(s, time.Since(startedAt))
	if b.options.Ready != nil {
		b.options.Ready(b)
	}
	return nil
}

// bindPorts binds the Kafka ports and loads their TLS keys. In a cluster, it also binds the gossip port and the
// internal port. The Kafka ports refuse connections until startWire opens them.
func (b *Broker) bindPorts(ctx context.Context, s *state) (err error) {
	if b.reserved, err = listen.Reserve(ctx, b.cfg, b.options.Listen); err != nil {
		return err
	}
	if err := b.startEncryption(); err != nil {
		return err
	}
	if err := b.reserved.Keep(); err != nil {
		return err
	}
	return s.bindMembership(ctx)
}

func (b *Broker) logReady(s *state, took time.Duration) {
	attrs := []any{"listen", strings.Join(b.Addrs(), ",")}
	if address := b.HTTPAddr(); address != nil {
		attrs = append(attrs, "http", address.String())
	}
	if url := b.RegistryURL(); url != "" {
		attrs = append(attrs, "registry", url)
	}
	attrs = append(attrs, "data", s.dataName(), "profile", b.cfg.Profile, "durability", b.cfg.Durability,
		"cluster", s.node.Image().ClusterID, "node", b.cfg.NodeID, "took", took.Round(100*time.Microsecond))
	b.log.Info("ready", attrs...)
}

// open opens the data and starts the node. In a cluster, it first determines the node's identity, which the data
// directories record.
func (s *state) open(ctx context.Context) error {
	if err := s.prepareDataDirs(ctx); err != nil {
		return err
	}
	if err := s.startMembership(ctx); err != nil {
		return err
	}
	if err := s.openStorage(ctx); err != nil {
		return err
	}
	return s.startNode(ctx)
}

// prepareDataDirs rejects data directories that must not be opened, and fills those that start from other data.
func (s *state) prepareDataDirs(ctx context.Context) error {
	if err := s.resolveDataDirs(); err != nil {
		return err
	}

	// The previous process may have crashed during a reset or a restore.
	if err := s.recoverStash(); err != nil {
		return err
	}
	if err := s.checkRestored(); err != nil {
		return err
	}

	if err := s.checkDirs(); err != nil {
		return err
	}
	if err := s.adoptKafkaDirs(ctx); err != nil {
		return err
	}
	return s.writeInitialSnapshot()
}

// startNode starts the node, and returns once it has loaded the cluster's metadata (cluster.Node.Ready).
func (s *state) startNode(ctx context.Context) (err error) {
	// If the metadata directory is also a data directory, dirs.Manager already holds its lock.
	if !slices.Contains(s.dirs, s.metadataDir) {
		if s.metadata, err = s.lockMetadata(); err != nil {
			return err
		}
	}

	s.node = cluster.New(s.nodeConfig())
	s.node.SetSchemaSource(s.broker.registry.service)
	s.broker.view.SetNode(s.node)

	nodeCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	s.stopNode = stop
	stopped := make(chan error, 1)
	s.running.Go(func() error {
		err := s.node.Run(nodeCtx)
		stopped <- err
		return err
	})
	// In a cluster, the node becomes ready only through the other nodes' Raft messages, so route those before waiting.
	s.membership.setNode(s.node)
	if s.membership != nil && s.broker.options.meeting != nil {
		s.running.Go(func() error {
			s.watchMajority(nodeCtx)
			return nil
		})
	}

	select {
	case <-s.node.Ready():
	case err := <-stopped:
		return nodeStartError(err)
	case <-ctx.Done():
		return ctx.Err()
	}

	s.countStart()
	s.startMonitors(nodeCtx)
	return nil
}

func (s *state) nodeConfig() cluster.Config {
	b, cfg := s.broker, s.broker.cfg
	c := cluster.Config{
		NodeID:        cfg.NodeID,
		ClusterID:     s.clusterID(),
		Manager:       s.manager,
		InMemory:      cfg.InMemory(),
		FS:            s.metadataFS,
		MetadataDir:   s.metadataDir,
		Static:        cfg.Static,
		Logger:        b.loggers.Logger("cluster"),
		Durability:    cluster.DurabilityOS,
		DiskBudget:    s.diskBudget(),
		DiskSoftBytes: s.diskBudget() / 100 * int64(cfg.DiskSoftPercent),
		DeletesEarly:  cfg.DiskDeletesEarly && !cfg.InMemory(),
		MemoryLimit:   memoryLimit(),
		BootID:        bootID(),
		Clock:         b.options.Clock,
		TieredStore:   b.options.TieredStore,
		ScrubRate:     cfg.ScrubRate,
		Succession:    s.nodeSuccession(),
	}
	if s.memory != nil {
		c.MemoryUsed, c.MemoryBudget = s.memory.Used, memoryBudget(cfg)
	}
	if cfg.Durability == config.DurabilityFsync {
		c.Durability = cluster.DurabilityFsync
	}
	if rack := cfg.Static.String("broker.rack"); rack != "" {
		c.Rack = &rack
	}
	s.membership.configure(s, &c)
	return c
}

// nodeStartError returns the error for a node that has stopped with runErr before it was ready.
func nodeStartError(runErr error) error {
	switch {
	case runErr == nil:
		return errors.New("the controller stopped before the broker was ready")
	case errors.Is(runErr, dirs.ErrForeignCluster), errors.Is(runErr, dirs.ErrMismatch):
		return dataDirProblem(runErr)
	}
	return runErr
}

// startMonitors starts the tasks that watch the node until ctx is done: the load reports of a cluster's node, and the
// deletions of an in-memory broker.
func (s *state) startMonitors(ctx context.Context) {
	if m := s.membership; m != nil {
		s.running.Go(func() error { return m.discovery.reportLoad(ctx, s.node) })
	}
	if s.memory != nil {
		s.node.Subscribe(s.freeDeletedTopics)
	}
}

// startServingClients starts everything that serves clients, and the Kafka listeners last. The node must be running.
func (b *Broker) startServingClients(ctx context.Context, s *state) (err error) {
	// Dynamic configs may name other TLS keys, and are known only now that the metadata is loaded.
	if err := b.finishEncryption(); err != nil {
		return err
	}
	b.endpoints.UseCertificates(b.encryption.Covers, b.options.Resolver, b.log)
	s.newHandlers()
	// This can fail if a configured file has been removed since the configuration was validated.
	if b.saslServers, err = security.NewSASLServers(b.cfg, b.storedCredentials, b.log); err != nil {
		return err
	}

	imageWhileFenced := s.node.Image()
	if err := s.serve(ctx); err != nil {
		return err
	}
	b.endpoints.CheckCertificates(b.cfg, s.node.Image().Broker(b.cfg.NodeID))

	// The broker works from here on. Prepare what its first client must find, and only then open the ports.
	if err := s.removeRestoredMembers(ctx); err != nil {
		return err
	}
	users := security.FirstUsers{Config: b.cfg, Node: s.node, MetadataDir: s.metadataDir, Log: b.log}
	if err := users.Add(ctx); err != nil {
		return fmt.Errorf("importing the users added by kafka-storage format: %w", err)
	}
	if err := b.newWireServer(ctx); err != nil {
		return err
	}
	if err := s.applySetupAtStart(ctx, imageWhileFenced); err != nil {
		return err
	}

	return b.startWire(ctx)
}

// serve starts the coordinators. It returns when this broker is unfenced and the --topic topics exist.
func (s *state) serve(ctx context.Context) error {
	s.handlers.Metadata = s.broker.encryption.Validating(s.node, s.broker.cfg)
	s.serveShareGroups()

	// An unfenced broker may become a leader at any time, so first start what its followers and its coordinators need.
	if err := s.serveBrokers(ctx); err != nil {
		return err
	}
	s.startCoordinators()
	s.startShareStates()
	s.startSharePartitions()

	s.node.SetReady()
	if err := s.awaitUnfenced(ctx); err != nil {
		return err
	}

	s.startLostMarkers()
	s.startAutoRebalance()
	s.startSchemasTopicWarnings()
	if err := s.startLinks(ctx); err != nil {
		return err
	}

	if s.resumes { // the state continues with existing data, to which --topic doesn't apply
		return nil
	}
	s.broker.options.meeting.awaitRedundancy(ctx, s)
	s.awaitSeedBrokers(ctx)
	inSetupFile := func(t config.SeedTopic) bool { return s.broker.setup.HasTopic(t.Name) }
	topics := slices.DeleteFunc(slices.Clone(s.broker.cfg.Topics), inSetupFile)
	return seedTopics(ctx, s.handlers.SeedTopic, topics)
}

// awaitUnfenced waits until the controller unfences this broker. A standalone broker is never fenced. If a component
// fails in the meantime, awaitUnfenced returns that component's error.
func (s *state) awaitUnfenced(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stopWatchingBroker := context.AfterFunc(s.broker.failed, func() { cancel(context.Cause(s.broker.failed)) })
	defer stopWatchingBroker()
	stopWatchingState := context.AfterFunc(s.broken, func() { cancel(context.Cause(s.broken)) })
	defer stopWatchingState()

	if err := s.node.AwaitUnfenced(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}
