package reset

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

const (
	// responseTimeout is how long a broker that is being stopped for a reset may take to respond to its pending requests.
	// Connections that are still waiting after that are closed.
	responseTimeout = time.Second
	// startTimeout is how long the brokers may take to start again.
	startTimeout = 30 * time.Second
	// longPause is how long requests can be suspended before a client may close its connection. librdkafka does that if a
	// KIP-848 heartbeat is overdue by about 2 s, and keeps fetching on its other connections.
	longPause = time.Second
)

// Broker is a running broker that can be restarted in place. Its client connections stay open, while its logs, metadata
// and coordinators (together called an instance) are stopped and new ones are started.
type Broker interface {
	Shared() Shared
	// CheckSetup returns an error if the broker can tell that its setup file would fail after a reset.
	CheckSetup(ctx context.Context) error
	// Lock waits until no other reset, restore or restart is in progress. It fails if the broker can't be restarted now.
	Lock(ctx context.Context) (unlock func(), err error)
	// Pause suspends the handling of new requests until Swap.Resume.
	Pause() Swap
}

// Shared holds the resources that all brokers of a cluster share.
type Shared struct {
	Target
	History *History
	Clock   *clock.Clock
	Control *control.Control
	// TieredStore is nil without tiered storage.
	TieredStore objectstore.Store
	// NodeIDs lists all brokers of the cluster, running or not. It is nil for a standalone broker.
	NodeIDs []int32
}

// Swap replaces one broker's instance (its logs, metadata and coordinators) with a new one. The methods are listed in
// the order in which they are called.
type Swap interface {
	// AwaitHandlers, AwaitCommits and FailParked complete the old instance's requests. They wait for running handlers,
	// wait for appended records to be committed, and fail the requests that are still waiting. End stops the old instance,
	// but leaves its logs open.
	AwaitHandlers(context.Context)
	AwaitCommits(context.Context)
	FailParked(context.Context)
	End()
	// Close closes the old instance's logs. If crash is set, it leaves them as a killed process would.
	Close(next Location, crash bool)
	// Image, EndOffsets and ReadFiles return the old instance's metadata, log end offsets and files. FileSizes returns the
	// sizes of those files without reading them.
	Image() *metadata.Image
	EndOffsets() map[storage.TopicPartition]int64
	FileSizes() ([]int64, error)
	ReadFiles(maxBytes int64) ([]dirs.StoredFile, error)
	ResetLoggers()
	// Start starts a new instance. Commit makes the new instance's data permanent. Discard stops the new instance instead,
	// after which Start may be called again.
	Start(context.Context, Location) error
	Commit() error
	Discard()
	// Activate makes the new instance the current one, and Serve routes requests to it. Fail stops the broker if no
	// instance could be started.
	Activate()
	Serve()
	Fail(error)
	Resume()
}

// Location selects the data that a broker restarts with.
type Location int8

const (
	// SameData is the data that the broker had before it stopped. If a start with NoData has moved the old data aside and
	// then failed, the old data is moved back first.
	SameData Location = iota
	// NoData starts with empty directories.
	NoData
)

// Cluster resets, restores or restarts all brokers of an in-process cluster at the same time. A standalone broker is
// treated as a single-node cluster, for which only the field Running must be set.
//
// Clients stay connected. Pending requests fail with retriable errors, and requests that arrive while the brokers are
// stopped are handled after the restart. Once a method has returned, no late acknowledgment can follow for a request
// that was pending when the brokers stopped.
type Cluster struct {
	// Running lists the running brokers by node ID. There is at least one.
	Running []Broker
	// SkipCommitWait is set if some brokers were unreachable, in which case pending records may take a long time to
	// commit. The brokers then stop without waiting for these records, and their producers get a retriable error.
	SkipCommitWait bool
	// If Crash is set, the brokers don't close their logs cleanly, but leave them as a killed process would.
	Crash bool
	// Disconnect closes the connections between the brokers, so that no leader election happens when one broker stops
	// slightly earlier than the others. Reconnect allows connections again, and gives each starting broker a new listener.
	Disconnect func()
	Reconnect  func() error
	// StartOthers starts the brokers that are not in Running, with empty data. It runs while the brokers in Running
	// restart. They must not serve clients until the Cluster's method has returned. StopOthers is called to stop them if
	// any broker fails to start.
	StartOthers func(context.Context) error
	StopOthers  func() error
	// Fill creates any initial data that doesn't come from --topic or --restore. Reset calls it before clients are served.
	Fill func(context.Context) error
}

func (c *Cluster) shared() Shared { return c.Running[0].Shared() }

// Restart stops the brokers, calls whileDown, and starts them again with the same data.
func (c *Cluster) Restart(ctx context.Context, whileDown func()) error {
	return c.replace(ctx, SameData, func(swaps, *Carryover) error { whileDown(); return nil }, nil)
}

// replace stops the brokers and starts them again with their old data or with empty directories, depending on the
// Location. The prepare callback runs in between, and receives the Carryover that the brokers will start with. If the
// brokers can't start with the new data, they are restarted with their old data. The finish callback, if not nil, runs
// before clients are served.
func (c *Cluster) replace(ctx context.Context, where Location, prepare func(all swaps, next *Carryover) error,
	finish func(context.Context) error) error {
	for _, b := range c.Running {
		unlock, err := b.Lock(ctx)
		if err != nil {
			return err
		}
		defer unlock()
	}
	// Ignore cancellation from here on, because brokers that have been stopped must be started again.
	ctx = context.WithoutCancel(ctx)
	all := make(swaps, 0, len(c.Running))
	for _, b := range c.Running {
		s := b.Pause()
		defer s.Resume()
		all = append(all, s)
	}
	history := c.shared().History
	defer time.AfterFunc(longPause, history.BrokerDisconnected).Stop()
	c.retire(all)
	previous := history.Latest()
	next := previous
	if where == NoData {
		next = history.next(all.latestImage(), c.shared().Control.ExpiredProducers())
	}
	all.do(func(s Swap) { s.Close(where, c.Crash) })
	err := prepare(all, next)
	if err == nil {
		history.latest.Store(next)
		if err = c.start(ctx, all, where); err == nil {
			err = all.try(Swap.Commit)
		}
		if err == nil {
			if where == NoData {
				history.clearShards()
			}
			all.inOrder(Swap.Activate)
			defer all.inOrder(Swap.Serve)
			if finish != nil {
				return finish(ctx)
			}
			return nil
		}
		if c.StopOthers != nil {
			err = errors.Join(err, c.StopOthers())
		}
		c.discard(all)
	}
	history.latest.Store(previous)
	return c.rollBack(ctx, all, err)
}

// rollBack starts the brokers again with their old data, and returns the error that caused the rollback. If the
// rollback fails too, the brokers stop.
func (c *Cluster) rollBack(ctx context.Context, all swaps, cause error) error {
	running := Cluster{Running: c.Running, Reconnect: c.Reconnect}
	if err := running.start(ctx, all, SameData); err != nil {
		c.discard(all)
		err = errors.Join(cause, err)
		all.inOrder(func(s Swap) { s.Fail(err) })
		return err
	}
	all.inOrder(Swap.Activate)
	all.inOrder(Swap.Serve)
	return cause
}

// retire stops each broker's current instance. The logs stay open.
func (c *Cluster) retire(all swaps) {
	ctx, cancel := context.WithTimeout(context.Background(), responseTimeout)
	defer cancel()
	all.do(func(s Swap) { s.AwaitHandlers(ctx) })
	if !c.SkipCommitWait {
		all.do(func(s Swap) { s.AwaitCommits(ctx) })
	}
	all.do(func(s Swap) { s.FailParked(ctx) })
	c.disconnect()
	all.do(Swap.End)
}

// discard stops the new instances before any client has used them.
func (c *Cluster) discard(all swaps) {
	c.disconnect()
	all.do(Swap.Discard)
}

func (c *Cluster) disconnect() {
	if c.Disconnect != nil {
		c.Disconnect()
	}
}

// start starts a new instance of each broker.
func (c *Cluster) start(ctx context.Context, all swaps, where Location) error {
	if c.Reconnect != nil {
		if err := c.Reconnect(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	// If one broker fails to start, cancel the others, so that they don't wait for it.
	starts, ctx := errgroup.WithContext(ctx)
	for i, s := range all {
		starts.Go(func() error {
			err := s.Start(ctx, where)
			if err != nil && len(all) > 1 {
				return fmt.Errorf("broker %d: %w", c.Running[i].Shared().Config.NodeID, err)
			}
			return err
		})
	}
	if c.StartOthers != nil {
		starts.Go(func() error { return c.StartOthers(ctx) })
	}
	return starts.Wait()
}

// swaps has one Swap for each broker of Cluster.Running, in the same order.
type swaps []Swap

// try calls f concurrently for each Swap.
func (all swaps) try(f func(Swap) error) error {
	errs := make([]error, len(all))
	var done sync.WaitGroup
	for i, s := range all[1:] {
		done.Go(func() { errs[i+1] = f(s) })
	}
	errs[0] = f(all[0])
	done.Wait()
	return errors.Join(errs...)
}

// do is like try, for a step that can't fail.
func (all swaps) do(f func(Swap)) { _ = all.try(func(s Swap) error { f(s); return nil }) }

func (all swaps) inOrder(f func(Swap)) {
	for _, s := range all {
		f(s)
	}
}

// latestImage returns the latest metadata that any of the brokers had applied when it stopped.
func (all swaps) latestImage() *metadata.Image {
	latest := &metadata.Image{}
	for _, s := range all {
		if img := s.Image(); img.Index >= latest.Index {
			latest = img
		}
	}
	return latest
}
