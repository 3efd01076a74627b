// Package registry is the schema registry in a broker: the shell around a catalog.Catalog.
//
//	catalog   the core: what the records of _schemas add up to, and which records a change needs
//	rest      its HTTP routes
//	schema    the schema languages
//	serde     records by their schemas
//	client    a client of any registry
//
// The topic may have another name than _schemas.
//
// # Reading
//
// A Registry has no goroutine, and does nothing until it is asked. Each question first reads what was committed to
// _schemas since the last one, from the partition's leader. So every broker answers with all that was acknowledged
// before, by any broker or by another writer of the topic. Only a look-up by id or GUID is answered from what is known
// when the leader can't be reached, since its answer never changes.
//
// # Writing
//
// Only the leader of the partition writes; other brokers send it the change (calls.go). It makes one change at a time:
// it waits until its whole log is committed, decides on all of that, appends under the leader epoch in which it read,
// and answers when the records are committed. The next leader has every committed record, so no id or version is given
// twice. The first change that needs a record creates the topic.
//
// # Owners
//
// The holder of the turn to read changes what is known of the topic, with mu held. The holder of the turn to write may
// take the turn to read, never the other way round.
package registry

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

const (
	// patience is how long a question or a change may take, with the wait for a new leader.
	patience = 15 * time.Second
	// shortPatience is how long a question waits for the leader if what is known will do.
	shortPatience = 300 * time.Millisecond
	// minPause and maxPause are the shortest and the longest pause between two attempts.
	minPause, maxPause = time.Millisecond, 50 * time.Millisecond
)

// Broker is what a Registry needs of its broker.
type Broker struct {
	// Node is nil until the broker is up. A reset replaces it.
	Node *cluster.Node
	// Call sends a request to another broker, whose Registry.Answer answers it; nil for a broker alone.
	Call func(ctx context.Context, to int32, request []byte) ([]byte, error)
	// Static are the settings that the broker was started with.
	Static *config.Static
	// Topic is where schemas are stored. Only its partition 0 counts.
	Topic string
	// Resetting says that Node is being replaced, or is new and still being filled.
	Resetting bool
	// BeforeChange, unless nil, is called before a change other than a replay is written. It can reject the change, or
	// return the lowest ID that a new schema may get.
	BeforeChange func(ctx context.Context, subject string) (minID int32, err error)
}

// Config configures a Registry.
type Config struct {
	// Broker returns the broker as it is now.
	Broker func() Broker
	// DefaultLevel holds where no level is set; empty means catalog.Backward.
	DefaultLevel catalog.Level
	Logger       *slog.Logger
	// History has the IDs from before resets; see KeepIDs. If it is nil, the Registry has its own.
	History *IDHistory
}

// Registry answers questions about schemas and makes changes. It is safe for concurrent use.
type Registry struct {
	cfg Config
	// toRead, toWrite and toForward are held by one goroutine at a time. Changes are forwarded one by one, so that they
	// never crowd out the controller's calls.
	toRead, toWrite, toForward turn
	// readsBegun counts the times that the topic was read on. readDone is the number of the last one that reached the end.
	readsBegun atomic.Uint64
	readDone   uint64
	// loading is the reading that will replace known once it has reached the topic's end; nil if there is none.
	loading *reading
	// kept counts the calls of Keep that are under way.
	kept atomic.Int32

	mu    sync.RWMutex
	known *reading // nil until the first question

	created    time.Time
	validation validationState
}

// New makes a Registry. It reads nothing yet.
func New(cfg Config) *Registry {
	if cfg.History == nil {
		cfg.History = new(IDHistory)
	}
	return &Registry{cfg: cfg, toRead: make(turn, 1), toWrite: make(turn, 1), toForward: make(turn, 1),
		created: time.Now()}
}

// turn is a lock for which one can stop waiting.
type turn chan struct{}

func (t turn) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	default:
	}
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t turn) leave() { <-t }

// Ask calls question with a catalog that has everything that was committed before. question must not keep it. The
// error is question's, or a *catalog.Error.
func (r *Registry) Ask(ctx context.Context, question func(*catalog.Catalog) error) error {
	if err := r.retry(ctx, patience, r.readOn); err != nil {
		return err
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	return question(r.known.catalog)
}

// AskLasting is Ask for a question whose answer never changes. If the topic can't be read on, an answer from what is
// known will do.
func (r *Registry) AskLasting(ctx context.Context, question func(*catalog.Catalog) error) error {
	stale := r.retry(ctx, shortPatience, r.readOn)
	answered, err := func() (bool, error) {
		r.mu.RLock()
		defer r.mu.RUnlock()
		if stale != nil && !r.known.isOf(r.cfg.Broker().Node) {
			return false, nil
		}
		err := question(r.known.catalog)
		return err == nil || stale == nil, err
	}()
	if answered {
		return err
	}
	return r.Ask(ctx, question)
}

var errNotUp = errors.New("the broker is not ready")

// retry calls try until it succeeds, refuses with a *catalog.Error, or the time is over.
func (r *Registry) retry(ctx context.Context, limit time.Duration, try func(context.Context, Broker) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var reason error
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		err := errNotUp
		if b := r.cfg.Broker(); r.holds(ctx, b) {
			err = errHeld
		} else if b.Node != nil {
			err = try(ctx, b)
		}
		if _, refused := errors.AsType[*catalog.Error](err); err == nil || refused {
			return err
		}
		if reason == nil || ctx.Err() == nil { // the end of the time says less than what came before
			reason = err
		}
		if !wake.Sleep(ctx, pause) {
			return r.givenUp(reason)
		}
	}
}

// givenUp says why a question or a change didn't succeed in time.
func (r *Registry) givenUp(reason error) error {
	code := catalog.NoLeader
	switch {
	case errors.Is(reason, errNoRegistry):
		code = catalog.ForwardingFailed
	case errors.Is(reason, errUncertain), errors.Is(reason, context.DeadlineExceeded):
		code = catalog.TimedOut
	}
	return catalog.Refuse(code, "Topic %s is unavailable: %v", r.cfg.Broker().Topic, reason)
}

// Counts counts what the registry holds. ok is false unless this broker leads the topic, so that one broker of a
// cluster reports it.
func (r *Registry) Counts(ctx context.Context) (counts catalog.Counts, ok bool) {
	b := r.cfg.Broker()
	if b.Node == nil || !b.leads(b.Node.Image().Topic(b.Topic)) || r.retry(ctx, shortPatience, r.readOn) != nil {
		return counts, false
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.known.catalog.Counts(), true
}

// ClusterID returns the id of the broker's cluster.
func (r *Registry) ClusterID(ctx context.Context) (id string, err error) {
	err = r.retry(ctx, patience, func(_ context.Context, b Broker) error {
		id = b.Node.Image().ClusterID
		return nil
	})
	return id, err
}
