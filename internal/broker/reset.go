package broker

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
)

// removeObjectsTimeout limits the time for deleting a replaced state's objects from tiered storage. A shutdown waits
// for the deletion.
const removeObjectsTimeout = 20 * time.Second

var (
	errStopped = error(&rest.Problem{Status: http.StatusServiceUnavailable,
		Text: "the broker isn't ready yet, or is shutting down"})
	errSeveralProcesses = error(&rest.Problem{Status: http.StatusConflict,
		Text: "a cluster that runs in several processes can't be reset and doesn't support snapshots. Use a " +
			"standalone broker, or an in-process cluster (POST /v1/clusters)"})
)

// standalone returns this broker as a single-node reset.Cluster. If the control API has stopped, paused or isolated the
// broker, that is undone first.
func (b *Broker) standalone() (*reset.Cluster, error) {
	if b.cfg.Cluster != nil {
		return nil, errSeveralProcesses
	}
	return &reset.Cluster{Running: []reset.Broker{b.Resettable()}, Fill: b.ApplySetup}, b.operator.restore()
}

// Reset implements control.States.
func (b *Broker) Reset(ctx context.Context, r control.Replacement) error {
	c, err := b.standalone()
	if err != nil {
		return err
	}
	return c.Reset(ctx, r)
}

// FormerGroups implements control.States.
func (b *Broker) FormerGroups() []control.Group { return b.options.History.Groups() }

// StaleReaders implements control.States.
func (b *Broker) StaleReaders() []control.StaleReader { return b.options.History.StaleReaders() }

// Closures implements control.States.
func (b *Broker) Closures() []wire.Closure {
	if b.live() == nil {
		return nil
	}
	return b.server.Closures()
}

// ClearClosures implements control.States.
func (b *Broker) ClearClosures() {
	if b.live() != nil {
		b.server.ClearClosures()
	}
}

// Snapshot implements control.States.
func (b *Broker) Snapshot(ctx context.Context) ([]byte, error) {
	if b.operator.disturbed() {
		return nil, errNotRunningNormally
	}
	c, err := b.standalone()
	if err != nil {
		return nil, err
	}
	return c.Snapshot(ctx)
}

// CheckSnapshot implements control.States.
func (b *Broker) CheckSnapshot(file []byte) error {
	if b.cfg.Cluster != nil {
		return errSeveralProcesses
	}
	return SnapshotTarget(b.cfg, 1).Check(file)
}

// DetachLinks implements control.States.
func (b *Broker) DetachLinks(file []byte) ([]byte, error) {
	return SnapshotTarget(b.cfg, 1).DetachLinks(file)
}

// SnapshotTarget describes a cluster of brokers with this configuration, as the target for restoring a snapshot.
func SnapshotTarget(cfg *config.Config, brokers int) reset.Target {
	t := reset.Target{Config: cfg, Brokers: brokers}
	if cfg.InMemory() {
		t.MemoryBudget = memoryBudget(cfg)
	}
	return t
}

// Resettable adapts the broker to package reset.
func (b *Broker) Resettable() reset.Broker { return resettable{b} }

type resettable struct{ b *Broker }

func (r resettable) Shared() reset.Shared {
	b := r.b
	shared := reset.Shared{History: b.options.History, Clock: b.options.Clock, Control: b.control,
		TieredStore: b.options.TieredStore}
	if c := b.options.Cluster; c != nil {
		for _, f := range c.InitialVoters {
			shared.NodeIDs = append(shared.NodeIDs, f.NodeID)
		}
	}
	shared.Target = SnapshotTarget(b.cfg, max(len(shared.NodeIDs), 1))
	return shared
}

func (r resettable) Lock(ctx context.Context) (func(), error) {
	b := r.b
	select {
	case b.stateLock <- struct{}{}:
	case <-b.failed.Done():
		return nil, errStopped
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	unlock, err := func() { <-b.stateLock }, errStopped
	if b.ready.Load() {
		err = b.current.Load().checkFreeSpace()
	}
	if err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

func (r resettable) Pause() reset.Swap {
	b := r.b
	s := &swap{b: b, pause: b.server.Pause(), old: b.current.Load(), inherited: b.options.History.Inherited.Load()}
	hold := func(request *wire.Request) {
		if s.pause.Hold(request) {
			b.handle(request)
		}
	}
	b.handler.Store(&hold)
	return s
}

// swap implements reset.Swap: it replaces the old state of one broker with the next one.
type swap struct {
	b          *Broker
	pause      *wire.Pause
	old, next  *state
	endOffsets map[storage.TopicPartition]int64
	stash      reset.Stash // holds the old state's files while the new state starts in empty directories
	// inherited is the value that reset.History.Inherited had for the old state. emptied is set if the new state starts
	// without the old state's data.
	inherited, emptied bool
}

func (s *swap) AwaitHandlers(ctx context.Context) { s.pause.AwaitHandlers(ctx) }
func (s *swap) AwaitCommits(ctx context.Context)  { s.old.awaitCommits(ctx) }
func (s *swap) Image() *metadata.Image            { return s.old.node.Image() }
func (s *swap) Commit() error                     { return s.stash.Commit() }
func (s *swap) Serve()                            { s.b.use(s.next) }
func (s *swap) Resume()                           { s.pause.End() }

func (s *swap) FailParked(ctx context.Context) {
	s.old.watchShards()
	s.old.completeParked()
	s.b.server.ReleaseHeld()
	s.pause.AwaitResponses(ctx)
}

func (s *swap) End() {
	s.old.retired.Store(true)
	s.old.stopBrokers()
	s.old.membership.disconnect()
	s.old.end()
	s.endOffsets = map[storage.TopicPartition]int64{}
	for _, l := range s.old.manager.Logs() {
		s.endOffsets[l.Partition()] = l.LogEndOffset()
	}
}

func (s *swap) EndOffsets() map[storage.TopicPartition]int64 { return s.endOffsets }

func (s *swap) Close(next reset.Location, crash bool) {
	// Skip flushing when simulating a crash. Also skip it when the files on disk are about to be discarded, because they
	// are read again only if the reset is rolled back.
	discardsFiles := next == reset.NoData && !s.b.cfg.InMemory()
	if crash || discardsFiles {
		s.old.abandon()
		return
	}
	// Closing can fail, for example if the disk is full.
	if err := s.old.close(); err != nil {
		s.b.log.Warn("failed to close the logs cleanly; they will be recovered when they are next opened", "error", err)
	}
}

func (s *swap) ReadFiles(maxBytes int64) ([]dirs.StoredFile, error) {
	return dirs.ReadContents(s.old.fs, s.old.dirs, maxBytes)
}

// ResetLoggers reverts dynamic log level changes. Log levels belong to the process, so replacing the state doesn't
// reset them.
func (s *swap) ResetLoggers() {
	for _, name := range s.b.loggers.Names() {
		s.b.loggers.Unset(name)
	}
	s.b.loggers.SetLevel(logger.Root, s.b.cfg.LogLevel)
}

func (s *swap) Start(ctx context.Context, where reset.Location) error {
	s.next = newState(s.b)
	s.next.replaces, s.emptied = true, where == reset.NoData
	if err := s.locate(where); err != nil {
		return err
	}
	if err := s.next.bindMembership(ctx); err != nil {
		return err
	}
	if err := s.next.open(ctx); err != nil {
		return err
	}
	s.next.newHandlers()
	return s.next.serve(ctx)
}

// locate prepares the storage of the new state: either the old state's data, or empty directories.
func (s *swap) locate(where reset.Location) error {
	cfg := s.b.cfg
	switch {
	case where == reset.SameData:
		stash := s.stash
		s.stash = reset.Stash{}
		s.next.continueFrom(s.old)
		return stash.Recover()
	case cfg.InMemory():
		s.next.memory, s.next.metadataFS = newRecordsFS(memoryBudget(cfg)), vfs.NewMem(vfs.MemOptions{})
		return nil
	}
	s.stash = s.old.newStash(cfg.Durability == config.DurabilityFsync)
	return s.stash.Put()
}

func (s *swap) Discard() {
	if next := s.next; next != nil {
		s.next = nil
		next.completeParked()
		next.end()
		next.abandon()
	}
}

func (s *swap) Activate() {
	b, next := s.b, s.next
	b.applySettings(next.node.Image().Layers(b.cfg.Static, b.cfg.NodeID, ""))
	b.watchNode(next.node)
	if metadata, ok := next.metadataFS.(*vfs.Mem); ok {
		b.options.Memory.replace(next.memory, metadata)
	}
	next.propagateFailure()
	b.current.Store(next)
	if s.emptied {
		b.server.DiscardLingering()
		s.removeOldObjects()
	}
	if s.stash.Dirs == nil {
		return
	}
	b.components.Go(func() error {
		if err := s.stash.Clean(); err != nil {
			b.log.Warn("failed to remove the data from before a reset; retrying at the next startup", "error", err)
		}
		return nil
	})
}

// removeOldObjects deletes the old state's directory in tiered storage, in the background.
func (s *swap) removeOldObjects() {
	b, id := s.b, s.old.node.Image().RemoteStoreID()
	b.options.History.Inherited.Store(false)
	switch {
	case id == "" || b.options.TieredStore == nil:
	case s.inherited:
		b.log.Warn("the objects from before the reset are kept in tiered storage, because a copy of the data "+
			"directory may still use them; if there is no such copy, delete the objects manually", "directory", id)
	default:
		b.components.Go(func() error {
			ctx, cancel := context.WithTimeout(context.Background(), removeObjectsTimeout)
			defer cancel()
			if err := tier.RemoveAll(ctx, b.options.TieredStore, id); err != nil {
				b.log.Warn("failed to delete the tiered storage objects from before a reset", "directory", id, "error", err)
			}
			return nil
		})
	}
}

func (s *swap) Fail(err error) {
	err = fmt.Errorf("the reset or restore failed to replace the broker's data: %w", err)
	reject := func(r *wire.Request) { r.Close(err) }
	s.b.handler.Store(&reject)
	s.b.components.Go(func() error { return err })
}
