package broker

import (
	"context"
	"io"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/auth/tokens"
	"github.com/kbroker/kbroker/internal/clusterlink"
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
	memory   *vfs.Mem // the same as fs, or nil if the data is on disk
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
