// Package control steers running brokers from tests: it resets them, waits for what they do, makes them fail, and moves
// their time. Each method of Control is one call. kbrokertest offers them to Go tests, and Handler serves them to
// everybody else (routes.go lists them).
//
// Arguments and results are structs. Their json names are those of HTTP, their jsonschema tags describe them there. An
// error that the caller can mend is a *rest.Problem. Every call may be repeated: making what exists, removing what is
// gone and stopping what is stopped succeed. Waiting is by events, never by asking again and again.
//
// Nothing is built or watched until the first call, so brokers that nobody steers pay nothing.
package control

import (
	"context"
	_ "embed"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/control/journal"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/serde"
	"github.com/kbroker/kbroker/internal/share/sharecoord"
	"github.com/kbroker/kbroker/internal/txncoord"
)

// Broker is a running broker as it is now. A reset replaces all of its parts, so they must be asked for each time.
type Broker interface {
	Node() *cluster.Node
	Groups() *groupcoord.Service
	// ShareStates keeps how far share groups are.
	ShareStates() *sharecoord.Service
	Transactions() *txncoord.Service
	// MakeOffsetsTopic makes the topic that holds groups and offsets, if there is none.
	MakeOffsetsTopic(context.Context) error
	// Registry is the schema registry, and Schemas the same for those who decode; nil if there is none.
	Registry() *registry.Registry
	Schemas() serde.Source
	// Ingest is the path by which clients' records are appended.
	Ingest() ingest.Gate
	// Addrs lists the addresses of the listeners for clients.
	Addrs() []string
}

// Config says what a Control steers.
type Config struct {
	// Brokers returns the cluster's brokers that run in this process.
	Brokers func() []Broker
	States  States
	// Operator starts and ends the brokers; nil: the cluster runs in several processes. Clusters runs further
	// clusters; nil: there are none.
	Operator Operator
	Clusters Clusters
	// Faults are the rules by which requests fail. nil: New makes an empty list.
	Faults *faults.List
	// Journal gets the requests of clients. nil: New makes one.
	Journal *journal.Journal
	Logger  *slog.Logger
}

// Control steers the brokers of one cluster.
type Control struct {
	cfg    Config
	events events
	// snapshots are those that are kept by name.
	snapshots snapshots
	// keyless counts records without a key, which go to the partitions in turn.
	keyless atomic.Uint32
	// disconnected says that a broker's connections were broken since the last reset.
	disconnected atomic.Bool
}

// New makes a Control, and starts nothing.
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
	return &Control{cfg: cfg}
}

// description is the OpenAPI document; package openapi writes it.
//
//go:embed openapi.json
var description []byte

// Handler serves all calls, with paths that begin behind /v1.
func (c *Control) Handler() http.Handler {
	return c.withClusters(rest.Handler(c.Routes, func() []byte { return description }, c.cfg.Logger))
}
