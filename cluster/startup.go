package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage/dirs"
)

// Run starts the node and serves until ctx is done or there is a fatal error. When it returns, all partitions reject
// work with ErrShuttingDown and all of the node's goroutines have exited. The logs stay open until the Manager is
// closed.
func (n *Node) Run(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		n.stopPartitions()
	}()

	m, err := n.openMember()
	if err != nil {
		close(n.stopped)
		return err
	}
	// These run in reverse order: the node stops accepting operations, and then fails the one in flight.
	defer func() { err = errors.Join(err, m.Close(replica.ErrShuttingDown)) }()
	defer close(n.stopped)

	if err := m.WithReserve(n.detectUncleanStart); err != nil {
		return err
	}

	fatal := make(chan error, 1)
	n.background.Go(func() { n.applyQueue.run(ctx.Done(), n.applyChange) })
	if n.cfg.Transport == nil {
		err = n.startStandalone(ctx, m, fatal)
	} else {
		err = n.startInCluster(ctx, m, fatal)
	}
	if err != nil {
		return err
	}
	return n.loop(ctx, m, fatal)
}

// openMember opens the metadata log, unless its directory has failed.
func (n *Node) openMember() (*quorum.Member, error) {
	if err := n.watchDirs(); err != nil {
		return nil, err
	}
	return quorum.OpenMember(n.memberConfig())
}

// stopPartitions stops the partitions and waits for the node's goroutines, whose context must be done. The shutdown
// record comes last, when the logs can't change any more.
func (n *Node) stopPartitions() {
	n.replicas.Stop()
	if n.host.Remote != nil {
		n.host.Remote.Close()
	}
	n.background.Wait()
	n.writeShutdownRecord()
}

// startStandalone starts a node that is its own controller. It needs no other node, so it is ready when this returns.
func (n *Node) startStandalone(ctx context.Context, m *quorum.Member, fatal chan<- error) error {
	if err := m.StartStandalone(ctx, n.standaloneRegistration); err != nil {
		return err
	}
	if err := n.checkTieredStore(); err != nil {
		return err
	}

	close(n.ready)
	n.startTasks(ctx, fatal)
	return nil
}

// startInCluster starts a node's part in the quorum. The rest of the startup continues in the background, because the
// node can catch up and register only while the loop runs.
func (n *Node) startInCluster(ctx context.Context, m *quorum.Member, fatal chan<- error) error {
	n.storedIndex.Store(m.Quorum().LogEndOffset)
	if err := m.StartInCluster(ctx); err != nil {
		return err
	}
	n.background.Go(func() { n.rejoin(ctx, fatal) })

	n.background.Go(func() {
		select {
		case <-n.caughtUp:
		case <-ctx.Done():
			return
		}
		if n.controllerOnly {
			n.keepRegistered(ctx, fatal)
		} else {
			n.startBroker(ctx, fatal)
		}
	})
	return nil
}

// startBroker registers the broker of a node that has caught up with its cluster's metadata, and starts its tasks.
func (n *Node) startBroker(ctx context.Context, fatal chan<- error) {
	if err := n.checkTieredStore(); err != nil {
		fail(fatal, err)
		return
	}
	n.awaitOtherController(ctx)
	if ctx.Err() != nil {
		return
	}

	close(n.ready)
	n.runLifecycle(ctx, fatal)

	// The tasks open all logs, which re-creates the missing ones. The registration must have reported those first.
	select {
	case <-n.registered:
		n.startTasks(ctx, fatal)
	case <-ctx.Done():
	}
}

// startTasks starts the background goroutines that work on the hosted partitions.
func (n *Node) startTasks(ctx context.Context, fatal chan<- error) {
	n.background.Go(func() { n.handleDirFailures(ctx, fatal) })
	n.background.Go(func() { n.moveReplicas(ctx) })
	n.background.Go(func() { n.openAll(ctx) })
	n.background.Go(func() {
		wake.Sleep(ctx, replica.RecoveryWait)
		n.host.EndRecoveryWait()
	})

	// A test may advance the clock as soon as tasksStarted is closed. The holds make it wait until the periodic tasks are
	// registered with the clock.
	maintaining, cleaning := n.cfg.Clock.Hold(), n.cfg.Clock.Hold()
	n.startTiering(ctx)
	close(n.tasksStarted)
	n.background.Go(func() { n.maintain(ctx, maintaining.Release) })
	n.background.Go(func() { n.cleaner.run(ctx, cleaning.Release) })
	n.background.Go(func() { n.monitorDiskUsage(ctx) })
	n.background.Go(func() { n.scrubber.Run(ctx) })
	n.background.Go(func() { n.expireTruncated(ctx) })

	if n.lifecycle != nil {
		n.contacts.Send = func(broker int32, done func(bool)) { n.probeFollower(ctx, broker, done) }
		n.background.Go(func() { n.watchDisks(ctx) })
		n.background.Go(func() { n.reportLogs(ctx) })
		n.background.Go(func() { n.retryOpens(ctx) })
	}

	n.background.Go(func() { n.isr.Tick(ctx) })
	n.background.Go(func() { n.isr.Run(ctx) })
	if n.replication != nil {
		n.background.Go(func() { n.replication.Run(ctx) })
	}
}

// loadImage creates the partitions that the first image assigns to the node.
func (n *Node) loadImage(img *metadata.Image) error {
	if err := n.cfg.Manager.SetClusterID(img.ClusterID); err != nil {
		return err
	}
	// A standalone node skips this step, because it already compared its directories before it registered.
	if n.cfg.Transport != nil {
		if _, err := n.replicas.CompareDirs(img); err != nil {
			return err
		}
	}

	// Wait until newly created directories are fsynced. With fsync durability, the first metadata change must survive a
	// power loss. With several directories, the next startup needs their IDs.
	if n.host.Fsync || !n.singleDir() {
		n.cfg.Manager.AwaitStartupSyncs()
	}

	n.createInitialPartitions(img)
	close(n.caughtUp)
	return nil
}

// standaloneRegistration returns the operation that a standalone node submits at startup.
func (n *Node) standaloneRegistration(img *metadata.Image) (metadata.Operation, error) {
	clusterID := cmp.Or(n.cfg.ClusterID, n.cfg.Manager.ClusterID(), img.ClusterID, n.cfg.Static.NewCluster().ID)
	found, err := n.replicas.CompareDirs(img)
	if err != nil {
		return nil, err
	}

	// With one broker, min.insync.replicas is 1 in any case, so its choice isn't logged.
	op := metadata.StartNode{
		Format:   quorum.NewFormat(slog.New(slog.DiscardHandler), img, n.cfg.Static, clusterID, 1),
		Broker:   metadata.BrokerInfo{ID: n.cfg.NodeID, Rack: n.cfg.Rack, Endpoints: n.cfg.Endpoints, LogDirs: dirIDs(found)},
		Unclean:  !n.cfg.Manager.CleanStart(),
		Lost:     found.Unreadable,
		Returned: found.Returned,
		NewDirs:  found.Changed && !n.singleDir(),
	}
	if found.Gone {
		op.Missing = found.Missing
	}

	if op.NewDirs {
		// Make new directory IDs durable before they are registered, so that they survive a crash.
		n.cfg.Manager.AwaitStartupSyncs()
	}
	return op, nil
}

// register registers this node's broker. reregister is set if this process has registered before.
//
// Logs that are missing from the disk must not be re-created until the first registration has reported them to the
// controller. If the process exited after creating them but before reporting them, the next startup would mistake the
// empty logs for the partitions' data.
func (n *Node) register(ctx context.Context, incarnation metadata.IncarnationID,
	reregister bool) (epoch int64, err error) {
	found, err := n.replicas.CompareDirs(n.Image())
	if err != nil {
		return 0, err
	}
	if found.Changed {
		// Make new directory IDs durable before they are registered, so that they survive a crash.
		n.cfg.Manager.AwaitStartupSyncs()
	}

	first := !reregister // only the first registration follows a restart, in which records may have been lost
	result, err := n.Do(ctx, metadata.RegisterBroker{
		Broker: metadata.BrokerInfo{
			ID:          n.cfg.NodeID,
			Rack:        n.cfg.Rack,
			Endpoints:   n.cfg.Endpoints,
			Internal:    n.cfg.Internal,
			Directory:   n.cfg.Directory,
			Incarnation: incarnation,
			LogDirs:     dirIDs(found),
		},
		Unclean:    first && n.unclean,
		Reports:    first,
		Lost:       found.Unreadable,
		Missing:    found.Missing,
		Returned:   found.Returned,
		KnowsLinks: true,
		Tiering:    n.tier != nil,
		DataDirs:   metadata.DataDirsOf(n.cfg.Static),
		MinISR:     metadata.ExplicitMinISR(n.cfg.Static),
	})
	if err != nil {
		return 0, err
	}

	if first {
		close(n.registered)
	}
	return result.(metadata.BrokerRegistration).Epoch, nil
}

// dirIDs returns the IDs with which a broker registers its data directories.
func dirIDs(found dirs.Findings) (ids []metadata.DirectoryID) {
	for _, id := range found.Dirs {
		ids = append(ids, id)
	}
	return ids
}

// fail makes Run return err, unless Run is already exiting with another error.
func fail(fatal chan<- error, err error) {
	select {
	case fatal <- err:
	default:
	}
}
