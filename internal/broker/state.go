package broker

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/auth/tokens"
	"github.com/kbroker/kbroker/internal/clusterlink"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// state is everything that clients can change: data and metadata, and the coordinators and handlers that operate on
// them. A reset replaces the state, while the enclosing Broker keeps its client connections.
type state struct {
	broker *Broker // what survives a reset
	succession
	fs       vfs.FS
	dirs     []string
	memory   *memoryMonitor // nil if the data is on disk
	manager  *dirs.Manager
	metadata io.Closer // holds the metadata directory's lock, unless it is also a data directory
	// metadataFS and metadataDir locate the metadata log.
	metadataFS  vfs.FS
	metadataDir string
	membership  *membership // nil if the broker isn't part of a cluster
	node        *cluster.Node
	coordinators
	sharePartitions sharePartitions
	shareStates     shareStates
	tokens          *tokens.Index // nil if there are no delegation tokens
	handlers        *handlers.Handlers
	links           *clusterlink.Service

	running  *errgroup.Group    // all running components of the state
	broken   context.Context    // canceled when the first running component fails
	stopNode context.CancelFunc // stops the node
	// stopBrokers stops serving other brokers.
	stopBrokers context.CancelFunc
	stopReqs    context.CancelFunc // cancels everything that handlers are waiting for
}

// newState creates a state and starts nothing.
func newState(b *Broker) *state {
	s := &state{broker: b, stopNode: func() {}, stopBrokers: func() {}, stopReqs: func() {}}
	s.running, s.broken = errgroup.WithContext(context.Background())
	s.carryover = b.options.History.Latest()
	return s
}

// propagateFailure makes the Broker fail if a component of this state fails. During a reset, it is called only after
// the new state has started. If that startup fails, the Broker survives and the reset is rolled back.
func (s *state) propagateFailure() {
	s.broker.components.Go(func() error {
		<-s.broken.Done()
		if err := context.Cause(s.broken); s.failsBroker(err) {
			return err
		}
		return nil
	})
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

// controlledShutdown transfers the leadership of this broker's partitions to other brokers.
func (s *state) controlledShutdown() {
	if err := s.node.Drain(context.Background()); err != nil {
		s.broker.log.Warn("failed to transfer partition leadership during controlled shutdown", "error", err)
	}
}

// awaitCommits waits until all appended records are committed or ctx is done, so that waiting producers get their
// responses. If the whole cluster is shutting down, followers may already have stopped, so the wait is limited to
// clusterStopCommitTimeout.
func (s *state) awaitCommits(ctx context.Context) {
	if s.node.AllBrokersStopping() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, clusterStopCommitTimeout)
		defer cancel()
	}
	var left sync.WaitGroup
	for _, l := range s.manager.Logs() {
		p, err := s.node.Partition(l.Partition().Topic, l.Partition().Partition)
		end := l.LogEndOffset()
		if err != nil || end == 0 {
			continue
		}
		left.Add(1)
		done := sync.OnceFunc(left.Done)
		already, withdraw := p.AwaitCommitted(end-1, p.LeaderEpoch(), func(error) { done() })
		if already {
			done()
			continue
		}
		defer context.AfterFunc(ctx, func() { withdraw(); done() })()
	}
	left.Wait()
}

// completeParked responds to all parked requests, and unloads the coordinators.
func (s *state) completeParked() {
	s.stopReqs()
	s.sharePartitions.close()
	s.coordinators.close()
	s.shareStates.close()
}

// end stops all components that are still running, and waits for them to exit. The Broker reports their errors.
func (s *state) end() {
	if s.node != nil && s.broker.cfg.Static.ControllerOnly() {
		s.controlledShutdown()
	}
	s.stopBrokers()
	s.membership.leave()
	s.stopNode()
	_ = s.running.Wait()
	s.membership.stop()
}

// close flushes the logs and marks the directories as cleanly closed.
func (s *state) close() (err error) {
	if s.manager != nil {
		err = s.manager.Close()
	}
	if s.metadata != nil {
		err = errors.Join(err, s.metadata.Close())
	}
	return err
}
