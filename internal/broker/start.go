package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/broker/security"
	"github.com/kbroker/kbroker/internal/broker/status"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/storage/dirs"
	"golang.org/x/sync/errgroup"
)

// Start brings a broker up and returns once it is ready. If it fails, nothing is left running.
func Start(ctx context.Context, cfg *config.Config, log *slog.Logger) (*Broker, error) {
	return StartWith(ctx, cfg, log, Options{})
}

// StartWith is like Start, with options.
func StartWith(ctx context.Context, cfg *config.Config, log *slog.Logger, options Options) (*Broker, error) {
	if options.Clock == nil {
		options.Clock = clock.New()
	}
	if options.History == nil {
		options.History = new(reset.History)
	}
	loggers := logger.New(log.Handler(), cfg.LogLevel, componentLoggers...)
	b := &Broker{cfg: cfg, options: options, loggers: loggers, log: loggers.Logger("broker"),
		stateLock: make(chan struct{}, 1), stopWire: func() {}, stopHTTP: func() {}}
	// ctx applies only to startup. The components keep running until Stop.
	b.components, b.failed = errgroup.WithContext(context.WithoutCancel(ctx))
	b.view = status.NewView(cfg, statusSource{b})
	first := newState(b)
	first.propagateFailure()
	b.current.Store(first)
	b.control = options.Control
	if b.control == nil {
		b.control = control.New(control.Config{Brokers: b.controlledBrokers, States: b, Clusters: options.Clusters,
			Operator: b.ownOperator(), Logger: loggers.Logger("httpapi")})
	}
	if b.startErr = b.start(ctx); b.startErr != nil {
		return nil, errors.Join(b.startErr, b.Stop())
	}
	return b, nil
}

func (b *Broker) start(ctx context.Context) (err error) {
	startedAt := time.Now()
	b.logSettings()
	if err := security.CheckSASL(b.cfg); err != nil {
		return err
	}
	if err := b.readSetup(); err != nil {
		return err
	}
	if err := b.openTieredStore(); err != nil {
		return err
	}
	if b.reserved, err = listen.Reserve(ctx, b.cfg, b.options.Listen); err != nil {
		return err
	}
	if err := b.startEncryption(); err != nil {
		return err
	}
	if err := b.reserved.Keep(); err != nil {
		return err
	}
	s := b.current.Load()
	if err := s.bindMembership(ctx); err != nil {
		return err
	}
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
	attrs := []any{"listen", strings.Join(b.Addrs(), ",")}
	if b.httpAddr != nil {
		attrs = append(attrs, "http", b.httpAddr.String())
	}
	if url := b.RegistryURL(); url != "" {
		attrs = append(attrs, "registry", url)
	}
	b.log.Info("ready", append(attrs, "data", s.dataName(), "profile", b.cfg.Profile, "durability", b.cfg.Durability,
		"cluster", s.node.Image().ClusterID, "node", b.cfg.NodeID,
		"took", time.Since(startedAt).Round(100*time.Microsecond))...)
	if b.options.Ready != nil {
		b.options.Ready(b)
	}
	return nil
}

// startServingClients starts everything that serves clients, and the Kafka listeners last.
func (b *Broker) startServingClients(ctx context.Context, s *state) (err error) {
	if err := b.finishEncryption(); err != nil {
		return err
	}
	s.newHandlers()
	// This can fail if a configured file has been removed since the configuration was validated.
	if b.saslServers, err = security.NewSASLServers(b.cfg, b.storedCredentials, b.log); err != nil {
		return err
	}
	before := s.node.Image()
	if err := s.serve(ctx); err != nil {
		return err
	}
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
	if err := s.applySetupAtStart(ctx, before); err != nil {
		return err
	}
	return b.startWire(ctx)
}

// open opens the data and starts the node. In a cluster, it first determines the node's identity.
func (s *state) open(ctx context.Context) error {
	if err := s.resolveDataDirs(); err != nil {
		return err
	}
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
	if err := s.writeInitialSnapshot(); err != nil {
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

func (s *state) startNode(ctx context.Context) (err error) {
	// If the metadata directory is also a data directory, dirs.Manager already holds its lock.
	if !slices.Contains(s.dirs, s.metadataDir) {
		if s.metadata, err = s.lockMetadata(); err != nil {
			return err
		}
	}
	durability := cluster.DurabilityOS
	if s.broker.cfg.Durability == config.DurabilityFsync {
		durability = cluster.DurabilityFsync
	}
	var rack *string
	if r := s.broker.cfg.Static.String("broker.rack"); r != "" {
		rack = &r
	}
	nodeConfig := cluster.Config{
		NodeID: s.broker.cfg.NodeID, ClusterID: s.clusterID(), Manager: s.manager, FS: s.metadataFS,
		MetadataDir: s.metadataDir,
		Static:      s.broker.cfg.Static, Logger: s.broker.loggers.Logger("cluster"), Rack: rack, Durability: durability,
		DiskBudget: s.diskBudget(), DiskSoftBytes: s.diskBudget() / 100 * int64(s.broker.cfg.DiskSoftPercent),
		BootID: bootID(), Clock: s.broker.options.Clock, TieredStore: s.broker.options.TieredStore,
		ScrubRate: s.broker.cfg.ScrubRate,
	}
	s.membership.configure(s, &nodeConfig)
	nodeConfig.Succession = s.nodeSuccession()
	s.node = cluster.New(nodeConfig)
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
	s.membership.setNode(s.node)
	select {
	case <-s.node.Ready():
	case err := <-stopped:
		if err == nil {
			err = errors.New("the controller stopped before the broker was ready")
		} else if errors.Is(err, dirs.ErrForeignCluster) || errors.Is(err, dirs.ErrMismatch) {
			err = dataDirProblem(err)
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
	s.countStart()
	if m := s.membership; m != nil {
		s.running.Go(func() error { return m.discovery.reportLoad(nodeCtx, s.node) })
	}
	if k := s.memory; k != nil {
		s.running.Go(func() error { return k.run(nodeCtx, s.node, s.manager) })
		s.node.Subscribe(func(d metadata.Delta, _ *metadata.Image) {
			if len(d.DeletedTopics) > 0 {
				k.removeDeleted(s.manager)
			}
		})
	}
	return nil
}

// serve starts the coordinators. It returns when this broker is unfenced and the --topic topics exist.
func (s *state) serve(ctx context.Context) error {
	s.handlers.Metadata = s.broker.encryption.Validating(s.node, s.broker.cfg)
	s.serveShareGroups()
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
	if err := s.startLinks(ctx); err != nil || s.resumes {
		return err
	}
	s.awaitSeedBrokers(ctx)
	inSetupFile := func(t config.SeedTopic) bool { return s.broker.setup.HasTopic(t.Name) }
	return seedTopics(ctx, s.handlers.SeedTopic, slices.DeleteFunc(slices.Clone(s.broker.cfg.Topics), inSetupFile))
}

// awaitUnfenced waits until the controller unfences this broker. A standalone broker is never fenced.
func (s *state) awaitUnfenced(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.broker.failed, func() { cancel(context.Cause(s.broker.failed)) })()
	defer context.AfterFunc(s.broken, func() { cancel(context.Cause(s.broken)) })()
	if err := s.node.AwaitUnfenced(ctx); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return cause
		}
		return err
	}
	return nil
}
