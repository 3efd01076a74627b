// Package registry is a broker's schema registry. It reads and writes the topic _schemas, and keeps an in-memory
// catalog.Catalog up to date with that topic. Its subpackages are:
//
//	catalog   the state machine: applies the records of _schemas, and computes the records for a change
//	rest      the HTTP routes
//	schema    the schema languages
//	serde     encoding and decoding of records
//	client    a client for any registry
//
// The topic's name is configurable; _schemas is the default.
//
// # Reading
//
// A Registry has no background goroutine and does nothing until it is queried. Each query first reads the newly
// committed records of _schemas from the partition's leader. Every broker therefore sees everything that was
// acknowledged earlier, whether a broker or another program wrote it. Only lookups by ID or GUID fall back to the
// cached catalog when the leader is unreachable, because their results never change.
//
// # Writing
//
// Only the partition's leader writes; other brokers forward changes to it (calls.go). The leader applies one change at
// a time. It waits until its whole log is committed, computes the new records from the resulting catalog, appends them
// if its leader epoch is unchanged, and responds once they are committed. The next leader has every committed record,
// so no ID or version is assigned twice. The topic is created when the first record has to be written.
//
// # Locks
//
// Only the goroutine that holds readLock updates the cached catalog, and it also holds mu while it does so. writeLock
// is acquired before readLock.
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
	// requestTimeout bounds a query or a change, including the wait for a new leader.
	requestTimeout = 15 * time.Second
	// cachedQueryTimeout is how long a query waits for the topic's leader if the query can fall back to the cached
	// catalog.
	cachedQueryTimeout = 300 * time.Millisecond
	// minBackoff and maxBackoff bound the delay between two attempts.
	minBackoff, maxBackoff = time.Millisecond, 50 * time.Millisecond
)

// Broker is what a Registry needs from its broker.
type Broker struct {
	// Node is nil until the broker is up. A reset replaces it.
	Node *cluster.Node
	// Call sends a request to another broker's Registry.HandleCall. It is nil on a standalone broker.
	Call func(ctx context.Context, to int32, request []byte) ([]byte, error)
	// Static holds the settings that the broker was started with.
	Static *config.Static
	// Topic is where schemas are stored. Only partition 0 is used.
	Topic string
	// Resetting is set while Node is being replaced or its initial data is being written.
	Resetting bool
	// BeforeChange, if not nil, is called before a change is written, unless its kind only restores records. It can
	// reject the change, or return the lowest ID that a new schema may get.
	BeforeChange func(ctx context.Context, subject string) (minID int32, err error)
	// AfterMiss, if not nil, is called when a lookup by ID finds no schema. It may add schemas to the topic, and reports
	// whether the lookup should be repeated.
	AfterMiss func(ctx context.Context) (repeat bool)
}

// Config configures a Registry.
type Config struct {
	// Broker returns the broker's current state.
	Broker func() Broker
	// DefaultLevel is the compatibility level that applies if none is configured; empty means catalog.Backward.
	DefaultLevel catalog.Level
	Logger       *slog.Logger
	// History holds the schema IDs from before test resets; see KeepIDs. If it is nil, the Registry creates its own.
	History *IDHistory
}

// Registry serves queries about schemas and applies changes. It is safe for concurrent use.
type Registry struct {
	cfg Config
	// isPreview is set in a Preview, which never reads the topic.
	isPreview bool
	// readLock lets one goroutine at a time read the topic, and writeLock lets the leader apply one change at a time.
	// forwardLock ensures that changes are forwarded to the leader one at a time, so that they never starve this broker's
	// requests to the controller.
	readLock, writeLock, forwardLock ctxLock
	// readsStarted counts the calls that started to read the topic. readDone is the sequence number of the last such call
	// that reached the end of the topic.
	readsStarted atomic.Uint64
	readDone     uint64
	// loading is the scan in progress, or nil. Once it reaches the end of the topic, it becomes Registry.known.
	loading *scan
	// keepsInProgress counts the calls of Keep and KeepIDs in progress.
	keepsInProgress atomic.Int32

	mu    sync.RWMutex
	known *scan // the last complete scan; nil until the first query

	created    time.Time
	validation validationState
}

// New creates a Registry. It does not read the topic yet.
func New(cfg Config) *Registry {
	if cfg.History == nil {
		cfg.History = new(IDHistory)
	}
	return &Registry{cfg: cfg, readLock: make(ctxLock, 1), writeLock: make(ctxLock, 1), forwardLock: make(ctxLock, 1),
		created: time.Now()}
}

// ctxLock is a lock that a caller can stop waiting for by canceling a context.
type ctxLock chan struct{}

func (t ctxLock) lock(ctx context.Context) error {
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

func (t ctxLock) unlock() { <-t }

// Query calls query with a catalog that reflects everything committed before the call. query must not retain the
// catalog. The error is either the one that query returns or a *catalog.Error.
func (r *Registry) Query(ctx context.Context, query func(*catalog.Catalog) error) error {
	if err := r.retry(ctx, requestTimeout, r.catchUp); err != nil {
		return err
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	return query(r.known.catalog)
}

// QueryImmutable is like Query, for a query whose result never changes. If the topic cannot be read, it uses the cached
// catalog.
func (r *Registry) QueryImmutable(ctx context.Context, query func(*catalog.Catalog) error) error {
	err := r.queryPossiblyStale(ctx, query)
	if failure, ok := errors.AsType[*catalog.Error](err); ok && failure.Code == catalog.SchemaNotFound {
		if afterMiss := r.cfg.Broker().AfterMiss; afterMiss != nil && afterMiss(ctx) {
			return r.queryPossiblyStale(ctx, query)
		}
	}
	return err
}

func (r *Registry) queryPossiblyStale(ctx context.Context, query func(*catalog.Catalog) error) error {
	stale := r.retry(ctx, cachedQueryTimeout, r.catchUp)
	served, err := func() (bool, error) {
		r.mu.RLock()
		defer r.mu.RUnlock()
		if stale != nil && !r.known.isOf(r.cfg.Broker().Node) {
			return false, nil
		}
		err := query(r.known.catalog)
		return err == nil || stale == nil, err
	}()
	if served {
		return err
	}
	return r.Query(ctx, query)
}

var errNotReady = errors.New("the broker is not ready")

// retry calls try until it succeeds, fails with a *catalog.Error, or times out.
func (r *Registry) retry(ctx context.Context, limit time.Duration, try func(context.Context, Broker) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var reason error
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		err := errNotReady
		if b := r.cfg.Broker(); r.mustWait(ctx, b) {
			err = errResetting
		} else if b.Node != nil {
			err = try(ctx, b)
		}
		if _, rejected := errors.AsType[*catalog.Error](err); err == nil || rejected {
			return err
		}
		if reason == nil || ctx.Err() == nil { // the previous error is more informative than the timeout
			reason = err
		}
		if !wake.Sleep(ctx, backoff) {
			return r.timeoutError(reason)
		}
	}
}

// timeoutError explains why a query or a change timed out.
func (r *Registry) timeoutError(reason error) error {
	code := catalog.NoLeader
	switch {
	case errors.Is(reason, errNoRegistry):
		code = catalog.ForwardingFailed
	case errors.Is(reason, errUncertain), errors.Is(reason, context.DeadlineExceeded):
		code = catalog.TimedOut
	}
	return catalog.Errorf(code, "Topic %s is unavailable: %v", r.cfg.Broker().Topic, reason)
}

// Counts returns the size of the registry. ok is false unless this broker leads the topic, so that only one broker of a
// cluster reports these counts.
func (r *Registry) Counts(ctx context.Context) (counts catalog.Counts, ok bool) {
	b := r.cfg.Broker()
	if b.Node == nil || !b.leads(b.Node.Image().Topic(b.Topic)) || r.retry(ctx, cachedQueryTimeout, r.catchUp) != nil {
		return counts, false
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.known.catalog.Counts(), true
}

// SharedIDs returns the IDs that name two different schemas. If the topic can't be read, it uses the cached catalog.
func (r *Registry) SharedIDs(ctx context.Context) []catalog.SharedID {
	_ = r.retry(ctx, requestTimeout, r.catchUp)
	r.mu.RLock()
	defer r.mu.RUnlock()
	if !r.known.isOf(r.cfg.Broker().Node) {
		return nil
	}
	return r.known.catalog.SharedIDs()
}

// ClusterID returns the ID of the broker's cluster.
func (r *Registry) ClusterID(ctx context.Context) (id string, err error) {
	err = r.retry(ctx, requestTimeout, func(_ context.Context, b Broker) error {
		id = b.Node.Image().ClusterID
		return nil
	})
	return id, err
}
