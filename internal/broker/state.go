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
	*Broker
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
	s := &state{Broker: b, stopNode: func() {}, stopBrokers: func() {}, stopReqs: func() {}}
	s.running, s.broken = errgroup.WithContext(context.Background())
	s.carryover = b.options.History.Latest()
	return s
}

// propagateFailure makes the Broker fail if a component of this state fails. During a reset, it is called only after
// the new state has started. If that startup fails, the Broker survives and the reset is rolled back.
func (b *state) propagateFailure() {
	b.components.Go(func() error {
		<-b.broken.Done()
		if err := context.Cause(b.broken); b.failsBroker(err) {
			return err
		}
		return nil
	})
}

// open opens the data and starts the node. In a cluster, it first determines the node's identity.
func (b *state) open(ctx context.Context) error {
	if err := b.resolveDataDirs(); err != nil {
		return err
	}
	if err := b.recoverStash(); err != nil {
		return err
	}
	if err := b.checkRestored(); err != nil {
		return err
	}
	if err := b.checkDirs(); err != nil {
		return err
	}
	if err := b.adoptKafkaDirs(ctx); err != nil {
		return err
	}
	if err := b.writeInitialSnapshot(); err != nil {
		return err
	}
	if err := b.startMembership(ctx); err != nil {
		return err
	}
	if err := b.openStorage(ctx); err != nil {
		return err
	}
	return b.startNode(ctx)
}

// serve starts the coordinators. It returns when this broker is unfenced and the --topic topics exist.
func (b *state) serve(ctx context.Context) error {
	b.handlers.Metadata = b.encryption.Validating(b.node, b.cfg)
	b.serveShareGroups()
	if err := b.serveBrokers(ctx); err != nil {
		return err
	}
	b.startCoordinators()
	b.startShareStates()
	b.startSharePartitions()
	b.node.SetReady()
	if err := b.awaitUnfenced(ctx); err != nil {
		return err
	}
	b.startAutoRebalance()
	if err := b.startLinks(ctx); err != nil || b.resumes {
		return err
	}
	b.awaitSeedBrokers(ctx)
	return seedTopics(ctx, b.handlers, b.cfg.Topics)
}

// awaitUnfenced waits until the controller unfences this broker. A standalone broker is never fenced.
func (b *state) awaitUnfenced(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(b.failed, func() { cancel(context.Cause(b.failed)) })()
	defer context.AfterFunc(b.broken, func() { cancel(context.Cause(b.broken)) })()
	if err := b.node.AwaitUnfenced(ctx); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return cause
		}
		return err
	}
	return nil
}

func (b *state) startNode(ctx context.Context) (err error) {
	// If the metadata directory is also a data directory, dirs.Manager already holds its lock.
	if !slices.Contains(b.dirs, b.metadataDir) {
		if b.metadata, err = b.lockMetadata(); err != nil {
			return err
		}
	}
	durability := cluster.DurabilityOS
	if b.cfg.Durability == config.DurabilityFsync {
		durability = cluster.DurabilityFsync
	}
	var rack *string
	if r := b.cfg.Static.String("broker.rack"); r != "" {
		rack = &r
	}
	nodeConfig := cluster.Config{
		NodeID: b.cfg.NodeID, ClusterID: b.clusterID(), Manager: b.manager, FS: b.metadataFS, MetadataDir: b.metadataDir,
		Static: b.cfg.Static, Logger: b.loggers.Logger("cluster"), Rack: rack, Durability: durability,
		DiskBudget: b.diskBudget(), DiskSoftBytes: b.diskBudget() / 100 * int64(b.cfg.DiskSoftPercent),
		BootID: bootID(), Clock: b.options.Clock, TieredStore: b.options.TieredStore,
	}
	b.membership.configure(b, &nodeConfig)
	nodeConfig.Succession = b.nodeSuccession()
	b.node = cluster.New(nodeConfig)
	b.view.SetNode(b.node)
	nodeCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	b.stopNode = stop
	stopped := make(chan error, 1)
	b.running.Go(func() error {
		err := b.node.Run(nodeCtx)
		stopped <- err
		return err
	})
	b.membership.setNode(b.node)
	select {
	case <-b.node.Ready():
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
	b.countStart()
	if m := b.membership; m != nil {
		b.running.Go(func() error { return m.discovery.reportLoad(nodeCtx, b.node) })
	}
	if k := b.memory; k != nil {
		b.running.Go(func() error { return k.run(nodeCtx, b.node, b.manager) })
		b.node.Subscribe(func(d metadata.Delta, _ *metadata.Image) {
			if len(d.DeletedTopics) > 0 {
				k.removeDeleted(b.manager)
			}
		})
	}
	return nil
}

// controlledShutdown transfers the leadership of this broker's partitions to other brokers.
func (b *state) controlledShutdown() {
	if err := b.node.Drain(context.Background()); err != nil {
		b.log.Warn("failed to transfer partition leadership during controlled shutdown", "error", err)
	}
}

// awaitCommits waits until all appended records are committed or ctx is done, so that waiting producers get their
// responses. If the whole cluster is shutting down, followers may already have stopped, so the wait is limited to
// clusterStopCommitTimeout.
func (b *state) awaitCommits(ctx context.Context) {
	if b.node.AllBrokersStopping() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, clusterStopCommitTimeout)
		defer cancel()
	}
	var left sync.WaitGroup
	for _, l := range b.manager.Logs() {
		p, err := b.node.Partition(l.Partition().Topic, l.Partition().Partition)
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
func (b *state) completeParked() {
	b.stopReqs()
	b.sharePartitions.close()
	b.coordinators.close()
	b.shareStates.close()
}

// end stops all components that are still running, and waits for them to exit. The Broker reports their errors.
func (b *state) end() {
	if b.node != nil && b.cfg.Static.ControllerOnly() {
		b.controlledShutdown()
	}
	b.stopBrokers()
	b.membership.leave()
	b.stopNode()
	_ = b.running.Wait()
	b.membership.stop()
}

// close flushes the logs and marks the directories as cleanly closed.
func (b *state) close() (err error) {
	if b.manager != nil {
		err = b.manager.Close()
	}
	if b.metadata != nil {
		err = errors.Join(err, b.metadata.Close())
	}
	return err
}
