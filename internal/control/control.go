// Package control lets tests control running brokers: reset them, wait for conditions, inject faults, and advance their
// clock. Each API call is a method of Control. Package kbrokertest exposes the calls to Go tests, and Handler serves
// them over HTTP for tests in other languages. routes.go lists the HTTP routes.
//
// Arguments and results are structs. Their json tags give the HTTP field names, and their jsonschema tags the field
// descriptions. An error that the caller can fix is a *rest.Problem. Creating something that exists, removing
// something that doesn't, and stopping something that is stopped all succeed. Waits are event-driven and never poll.
//
// No method of a type that kbrokertest exposes may reach a Broker or a connection, because each build of a user's test
// would then compile the broker's generic types again (see kbrokertest/internals.go).
//
// Nothing is watched until a call needs it or a broker calls Intercept, so the package costs nothing if it is unused.
package control

import (
	"context"
	_ "embed"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/auth/audit"
	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/control/journal"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/control/scenarios"
	"github.com/kbroker/kbroker/internal/control/subscriptions"
	"github.com/kbroker/kbroker/internal/control/warnings"
	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/serde"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/share/sharecoord"
	"github.com/kbroker/kbroker/internal/txncoord"
)

// Broker is a running broker. A reset replaces all of its components, so callers must not cache them.
type Broker interface {
	Node() *cluster.Node
	Groups() *groupcoord.Service
	// ShareStates returns the share coordinator.
	ShareStates() *sharecoord.Service
	SharePartitions() *share.Service
	Transactions() *txncoord.Service
	// MakeOffsetsTopic creates __consumer_offsets if it doesn't exist.
	MakeOffsetsTopic(context.Context) error
	// Registry returns the schema registry, and Schemas returns the same registry as a source of schemas for encoding and
	// decoding records. Both are nil if the registry is disabled.
	Registry() *registry.Registry
	Schemas() serde.Source
	// SchemasTopic returns the name of the topic in which the registry stores its schemas.
	SchemasTopic() string
	// BeforeCommit tells the cluster links that a group's offsets for a topic are about to be set, so that they don't
	// overwrite them. After an error, the offsets must not be set.
	BeforeCommit(ctx context.Context, group, topic string) error
	// OffsetsCommitted tells the cluster links that a group's offsets for some topics have been set.
	OffsetsCommitted(group string, topics []string)
	// Ingest returns the component that validates and appends client records.
	Ingest() ingest.Gate
	// Addrs returns the addresses of the client listeners.
	Addrs() []string
}

// Config configures a Control.
type Config struct {
	// Brokers returns the cluster's brokers that run in this process.
	Brokers func() []Broker
	States  States
	// Operator starts and stops the brokers; it is nil if the cluster runs in several processes. Clusters manages
	// additional clusters; it is nil if this cluster can't start others.
	Operator Operator
	Clusters Clusters
	// Faults holds the fault injection rules. If it is nil, New creates an empty list.
	Faults *faults.List
	// Journal records client requests. If it is nil, New creates one.
	Journal *journal.Journal
	Logger  *slog.Logger
}

// Control controls the brokers of one cluster.
type Control struct {
	cfg       Config
	events    events
	scenarios *scenarios.List
	warnings  *warnings.Detector
	// intercepting is set once a broker passes its client requests to Intercept.
	intercepting atomic.Bool
	// snapshots holds the named snapshots.
	snapshots snapshots
	// subscriptions holds what each group last subscribed to.
	subscriptions subscriptions.Memory
	// keyless counts the produced records that have no key, in order to distribute them round-robin across partitions.
	keyless atomic.Uint32
	// disconnected is set if a broker's connections have been closed since the last reset.
	disconnected   atomic.Bool
	onDisconnected atomic.Pointer[Disconnections]
	expired        expiredProducers
}

// New creates a Control. It starts no goroutines.
func New(cfg Config) *Control {
	if cfg.Faults == nil {
		cfg.Faults = new(faults.List)
	}
	if cfg.Journal == nil {
		cfg.Journal = journal.New()
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Control{cfg: cfg}
	c.scenarios = scenarios.New(clusterAccess{c}, c.events.wakeAll)
	c.warnings = warnings.New(clusterAccess{c})
	cfg.Faults.BeforeError = c.applyImpliedState
	cfg.Faults.BeforeClose = c.closesConnection
	return c
}

// changesBy returns the log for the changes that the caller of ctx makes.
func (c *Control) changesBy(ctx context.Context) audit.Changes {
	return audit.Changes{Log: c.cfg.Logger, By: audit.ActorIn(ctx)}
}

// description is the OpenAPI document; package openapi writes it.
//
//go:embed openapi.json
var description []byte

// Handler serves all calls. Paths are relative to /v1.
func (c *Control) Handler() http.Handler {
	return rest.WithTurns(c.withClusters(rest.Handler(c.Routes, func() []byte { return description }, c.cfg.Logger)))
}
