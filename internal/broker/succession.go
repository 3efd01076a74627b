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
	incarnation metadata.IncarnationID
	// retired is set when the state is being replaced.
	retired atomic.Bool
}

// failsBroker reports whether the error that stopped the state's components should fail the broker. Errors of a state
// that is being replaced don't fail the broker, because the next state either recovers the logs or discards them.
func (s *state) failsBroker(cause error) bool {
	// The cause is context.Canceled if all components exited without an error.
	return !errors.Is(cause, context.Canceled) && !s.retired.Load()
}

// continueFrom makes this state take over the data of old, which must have stopped.
func (s *state) continueFrom(old *state) {
	s.memory, s.metadataFS, s.resumes = old.memory, old.metadataFS, true
	s.takeIncarnation(old.node.Image())
}

func (s *state) takeIncarnation(img *metadata.Image) {
	if info := img.Broker(s.broker.cfg.NodeID); info != nil {
		s.incarnation = info.Incarnation
	}
}

// nodeSuccession returns what the node inherits from before a reset. SimultaneousStart makes voters start an election
// without waiting to hear from a leader. That is safe in an in-process cluster: its brokers normally start together,
// and a broker that starts later soon hears from the Raft leader.
func (s *state) nodeSuccession() cluster.Succession {
	return cluster.Succession{Former: s.carryover.Metadata(), Incarnation: s.incarnation,
		SimultaneousStart: s.broker.options.Cluster != nil}
}

// clusterID returns the expected cluster ID. A new cluster gets this ID, and existing data must match it. "" means that
// any ID is accepted.
func (s *state) clusterID() string { return cmp.Or(s.carryover.ClusterID(), s.broker.cfg.ClusterID) }

// resumeClients sets up h to handle clients that were connected before a reset, or before an advance of the clock.
func (s *state) resumeClients(h *handlers.Handlers) {
	switch {
	case s.carryover != nil:
		s.clientHandler.Install(h, s.groups, s.admission)
	case s.broker.isControlled():
		reset.AskFormerMembersToRejoin(h, s.groups, func() bool { return s.broker.options.Clock.State().Ahead > 0 })
	}
}

// requestHandler returns the handler for client requests. It is called once, after the coordinators have started.
func (s *state) requestHandler() func(*wire.Request) {
	// Start tracking group members and producers now. The next reset must know them, and by then the control API may have
	// stopped or killed this broker.
	if s.broker.options.Control != nil {
		s.watchShards()
	}
	handle := s.handlers.Handle
	if s.clientHandler != nil {
		handle = s.clientHandler.Handler()
	} else if s.broker.options.DelayFailedFetches {
		handle = reset.DelayFailedFetches(handle)
	}
	if s.broker.isControlled() { // without the control API, there are no resets
		handle = s.broker.options.History.Track(handle)
	}
	return handle
}

// isControlled reports whether tests can use the control API, over HTTP or in this process.
func (b *Broker) isControlled() bool { return b.cfg.Control || b.options.Control != nil }

func (s *state) watchShards() { s.broker.options.History.Watch(s.node, s.groups, s.transactions) }

func (s *state) newStash(sync bool) reset.Stash {
	return reset.Stash{FS: s.fs, Dirs: s.layout().All(), Sync: sync, Logger: s.broker.log}
}

// recoverStash completes or rolls back a reset that was interrupted by a crash of the previous process.
func (s *state) recoverStash() error {
	// Skip the check during a reset: if a reset fails in a running process, [swap] rolls it back.
	if s.broker.cfg.InMemory() || s.replaces {
		return nil
	}
	stash, err := s.newStash(true).Readable()
	if err != nil {
		return dataDirProblem(err)
	}
	if !stash.Interrupted() {
		return nil
	}
	lock, err := s.lockMetadata()
	if err != nil {
		return err
	}
	return errors.Join(stash.Recover(), lock.Close())
}

// writeInitialSnapshot writes the snapshot that this state starts from, if any, into the data directories.
func (s *state) writeInitialSnapshot() error {
	c := s.carryover.Take(s.broker.cfg.NodeID)
	if c != nil {
		s.resumes = true
	} else if !s.replaces {
		s.noteInheritedData()
		var err error
		if c, err = s.startupSnapshot(); err != nil {
			return err
		}
		s.restoredAtStart = c != nil
	}
	if c == nil {
		return nil
	}
	s.takeIncarnation(c.Image)
	if err := c.Upload(s.broker.options.TieredStore); err != nil {
		return err
	}
	return c.Write(s.fs, s.dirs, s.metadataFS, s.metadataDir)
}

// noteInheritedData records that the broker started with data on disk, which may be a copy of another broker's data.
// The objects in tiered storage may then belong to that other broker, so a reset must not delete them.
func (s *state) noteInheritedData() {
	if s.broker.options.TieredStore == nil || s.broker.cfg.InMemory() {
		return
	}
	if has, err := s.hasData(); has || err != nil {
		s.broker.options.History.Inherited.Store(true)
	}
}

// startupSnapshot returns the snapshot of --restore, or nil if that isn't set or the broker already has data.
func (s *state) startupSnapshot() (*reset.Contents, error) {
	name := s.broker.cfg.Restore()
	if name == "" {
		return nil, nil
	}
	if has, err := s.hasData(); err != nil || has {
		if has {
			s.broker.log.Info("not restoring the snapshot: the broker already has data", "restore", name)
		}
		return nil, err
	}
	if s.broker.cfg.Cluster != nil {
		return nil, fmt.Errorf("--restore %s: %w", name, errClusterRestore)
	}
	all, err := SnapshotTarget(s.broker.cfg, 1).InitialContents([]metadata.BrokerInfo{{ID: s.broker.cfg.NodeID}},
		s.carryover)
	return all[s.broker.cfg.NodeID], err
}

// hasData reports whether a broker has ever used one of the directories. The remains of an interrupted restore don't
// count.
func (s *state) hasData() (bool, error) {
	if _, err := s.metadataFS.Stat(s.metadataDir + "/" + metadataLog); !errors.Is(err, fs.ErrNotExist) {
		return err == nil, err
	}
	for _, dir := range s.dirs {
		if _, err := s.fs.Stat(dir + "/" + string(dirs.FileMeta)); !errors.Is(err, fs.ErrNotExist) {
			return err == nil, err
		}
	}
	return false, nil
}

// removeRestoredMembers removes the group members that were restored from the startup snapshot. The coordinators must
// be running.
func (s *state) removeRestoredMembers(ctx context.Context) error {
	if !s.restoredAtStart {
		return nil
	}
	own := control.New(control.Config{Brokers: func() []control.Broker { return []control.Broker{controlledState{s}} }})
	return own.ClearClientState(ctx, func(string) bool { return false })
}
