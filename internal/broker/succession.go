package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/wire"
)

var errClusterRestore = errors.New("a member of a cluster can't start from a snapshot. Use --restore only on a " +
	"standalone broker")

// succession holds what a [state] inherits from the previous one when the broker is restarted within the process, for
// example by a reset through the control API.
type succession struct {
	carryover     *reset.Carryover     // nil before the first reset
	clientHandler *reset.ClientHandler // nil before the first reset
	replaces      bool                 // this state replaces an earlier one
	resumes       bool                 // the state starts with existing data, so --topic creates no topics
	// restoredAtStart is set if the broker's first state starts from a snapshot.
	restoredAtStart bool
	// incarnation is this broker's incarnation ID in the metadata that the state starts with. The broker reuses it, so
	// that it remains the leader of its partitions. It is zero if the broker is standalone or has to register again.
	incarnation metadata.TopicID
	// retired is set when the state is being replaced.
	retired atomic.Bool
}

// failsBroker reports whether the error that stopped the state's components should fail the broker. Errors of a state
// that is being replaced don't fail the broker, because the next state either recovers the logs or discards them.
func (b *state) failsBroker(cause error) bool {
	// The cause is context.Canceled if all components exited without an error.
	return !errors.Is(cause, context.Canceled) && !b.retired.Load()
}

// continueFrom makes this state take over the data of old, which must have stopped.
func (b *state) continueFrom(old *state) {
	b.memory, b.metadataFS, b.resumes = old.memory, old.metadataFS, true
	b.takeIncarnation(old.node.Image())
}

func (b *state) takeIncarnation(img *metadata.Image) {
	if info := img.Broker(b.cfg.NodeID); info != nil {
		b.incarnation = info.Incarnation
	}
}

// nodeSuccession returns what the node inherits from before a reset. SimultaneousStart makes voters start an election
// without waiting to hear from a leader. That is safe in an in-process cluster: its brokers normally start together,
// and a broker that starts later soon hears from the Raft leader.
func (b *state) nodeSuccession() cluster.Succession {
	return cluster.Succession{Former: b.carryover.Metadata(), Incarnation: b.incarnation,
		SimultaneousStart: b.options.Cluster != nil}
}

// clusterID returns the expected cluster ID. A new cluster gets this ID, and existing data must match it. "" means that
// any ID is accepted.
func (b *state) clusterID() string { return cmp.Or(b.carryover.ClusterID(), b.cfg.ClusterID) }

// resumeClients sets up h to handle clients that were connected before the reset.
func (b *state) resumeClients(h *handlers.Handlers) {
	b.clientHandler.Install(h, b.groups, b.admission)
}

// requestHandler returns the handler for client requests. It is called once, after the coordinators have started.
func (b *state) requestHandler() func(*wire.Request) {
	// Start tracking group members and producers now. The next reset must know them, and by then the control API may have
	// stopped or killed this broker.
	if b.options.Control != nil {
		b.watchShards()
	}
	handle := b.handlers.Handle
	if b.clientHandler != nil {
		handle = b.clientHandler.Handler()
	} else if b.options.DelayFailedFetches {
		handle = reset.DelayFailedFetches(handle)
	}
	if b.cfg.Control || b.options.Control != nil { // without the control API, there are no resets
		handle = b.options.History.Track(handle)
	}
	return handle
}

func (b *state) watchShards() { b.options.History.Watch(b.node, b.groups, b.transactions) }

func (b *state) newStash(sync bool) reset.Stash {
	return reset.Stash{FS: b.fs, Dirs: b.layout().All(), Sync: sync}
}

// recoverStash completes or rolls back a reset that was interrupted by a crash of the previous process.
func (b *state) recoverStash() error {
	// Skip the check during a reset: if a reset fails in a running process, [swap] rolls it back.
	if b.cfg.InMemory() || b.replaces {
		return nil
	}
	s, err := b.newStash(true).Readable()
	if err != nil {
		return dataDirProblem(err)
	}
	if !s.Interrupted() {
		return nil
	}
	lock, err := b.lockMetadata()
	if err != nil {
		return err
	}
	return errors.Join(s.Recover(), lock.Close())
}

// writeInitialSnapshot writes the snapshot that this state starts from, if any, into the data directories.
func (b *state) writeInitialSnapshot() error {
	c := b.carryover.Take(b.cfg.NodeID)
	if c != nil {
		b.resumes = true
	} else if !b.replaces {
		b.noteInheritedData()
		var err error
		if c, err = b.startupSnapshot(); err != nil {
			return err
		}
		b.restoredAtStart = c != nil
	}
	if c == nil {
		return nil
	}
	b.takeIncarnation(c.Image)
	if err := c.Upload(b.options.TieredStore); err != nil {
		return err
	}
	return c.Write(b.fs, b.dirs, b.metadataFS, b.metadataDir)
}

// noteInheritedData records that the broker started with data on disk, which may be a copy of another broker's data.
// The objects in tiered storage may then belong to that other broker, so a reset must not delete them.
func (b *state) noteInheritedData() {
	if b.options.TieredStore == nil || b.cfg.InMemory() {
		return
	}
	if has, err := b.hasData(); has || err != nil {
		b.options.History.Inherited.Store(true)
	}
}

// startupSnapshot returns the snapshot of --restore, or nil if that isn't set or the broker already has data.
func (b *state) startupSnapshot() (*reset.Contents, error) {
	name := b.cfg.Restore()
	if name == "" {
		return nil, nil
	}
	if has, err := b.hasData(); err != nil || has {
		if has {
			b.log.Info("not restoring the snapshot: the broker already has data", "restore", name)
		}
		return nil, err
	}
	if b.cfg.Cluster != nil {
		return nil, fmt.Errorf("--restore %s: %w", name, errClusterRestore)
	}
	all, err := SnapshotTarget(b.cfg, 1).InitialContents([]metadata.BrokerInfo{{ID: b.cfg.NodeID}}, b.carryover)
	return all[b.cfg.NodeID], err
}

// hasData reports whether a broker has ever used one of the directories. The remains of an interrupted restore don't
// count.
func (b *state) hasData() (bool, error) {
	if _, err := b.metadataFS.Stat(b.metadataDir + "/" + metadataLog); !errors.Is(err, fs.ErrNotExist) {
		return err == nil, err
	}
	for _, dir := range b.dirs {
		if _, err := b.fs.Stat(dir + "/" + string(dirs.FileMeta)); !errors.Is(err, fs.ErrNotExist) {
			return err == nil, err
		}
	}
	return false, nil
}

// removeRestoredMembers removes the group members that were restored from the startup snapshot. The coordinators must
// be running.
func (b *state) removeRestoredMembers(ctx context.Context) error {
	if !b.restoredAtStart {
		return nil
	}
	own := control.New(control.Config{Brokers: func() []control.Broker { return []control.Broker{controlledState{b}} }})
	return own.ClearClientState(ctx, func(string) bool { return false })
}
