// Package handlers implements the Kafka APIs. Each API has its own file, named after its API key and name, and table.go
// lists them all. Handlers run on the connection's goroutine, in request order. They respond either immediately or
// after an event, such as the arrival of records or the end of a rebalance. They use lower layers only through the
// interfaces in deps.go, and get their timers and goroutines from the Host interface, which simulation tests replace.
//
// If a handler rejects part of a request, that part changes no state. The error is reported in the corresponding
// response entry, and the other entries are processed normally.
//
// A response entry is the part of a response for one partition, topic or other resource; the code calls it a row. A
// parked request is one whose response is delayed, like a request in Kafka's purgatory. IDs such as PROD-16 refer to
// the rules in docs/contributing/kafka-rules.md.
//
// # Source files
//
//	the APIs        NN_*.go, table.go, listings.go, release*.go, handlers.go, deps.go, host.go, settings.go
//	responses       errors.go, encoder.go, leader_hint.go, parking.go, countdown.go
//	Produce         produce_*.go
//	Fetch           fetch_*.go, preferred_replica.go, replica_*.go
//	offsets         list_offsets_*.go, delete_records_parked.go
//	groups          groups.go, consumer_groups.go, share_*.go, streams_*.go
//	transactions    transactions.go
//	topics          auto_create.go, internal_topics.go, coordinator_topics.go
//	administration  admin.go, raft_voters.go, links.go
//	security        authoriz*.go, changes.go, tokens.go, quotas.go, mutation_quota.go
package handlers

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/auth/audit"
	"github.com/kbroker/kbroker/internal/auth/quota"
	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Handlers holds the state and dependencies of all handlers. The fields are set before the first request and don't
// change.
type Handlers struct {
	NodeID     int32
	Metadata   Metadata
	Partitions Partitions
	Replicas   Replicas
	// CatchUp waits until this broker has applied all metadata changes that were committed before the call. The field is
	// nil if the broker is always up to date.
	CatchUp      func(ctx context.Context) error
	Groups       Groups
	Transactions Transactions

	ConsumerGroups  ConsumerGroups
	ShareGroups     ShareGroups
	SharePartitions SharePartitions
	StreamsGroups   StreamsGroups
	// ShareStates routes requests to the share coordinator on any broker. ShareCoordinator is this broker's own share
	// coordinator, which serves only the share partitions that this broker coordinates.
	ShareStates, ShareCoordinator ShareStates

	// Admission verifies a transaction with its coordinator before the transaction's records are appended. If the field is
	// nil, Init uses the local coordinator (the field Transactions), which is sufficient for a standalone broker.
	Admission   Admission
	Markers     Markers
	ProducerIDs ProducerIDs
	// Ingest decides which records a topic accepts from clients.
	Ingest ingest.Gate
	// Authorizer authorizes client requests. If it is nil, everything is allowed.
	Authorizer Authorizer
	// Denials logs the requests that the Authorizer denies. It may be nil.
	Denials *audit.Denials
	// Clients is the table of the server for clients. If it is nil, DescribeCluster doesn't report any.
	Clients *clients.Table
	// DeleteRecordsLevel is the level at which DeleteRecords logs its deletions.
	DeleteRecordsLevel slog.Level
	// StaticUsers are the users defined by --user. Changing their passwords requires a restart.
	StaticUsers map[string]config.Secret
	// Links is nil if the broker doesn't support cluster links.
	Links Links
	// Tokens is nil if delegation tokens are disabled.
	Tokens    Tokens
	Endpoints Endpoints
	Static    *config.Static
	Log       *slog.Logger
	Loggers   Loggers
	// Now returns the system time, which is used for quotas and connections. WallMillis returns the time for timestamps
	// that clients see, in Unix milliseconds. Tests can move that second clock forward. If WallMillis is nil, Now is used
	// in its place.
	Now        func() time.Time
	WallMillis func() int64
	// Host provides timers and goroutines. If it is nil, the handlers use real timers and goroutines.
	Host Host
	// ClampReplicas caps the replication factor of new topics at the number of brokers. The dev profile sets it.
	ClampReplicas bool
	// SchemasTopic is what auto-creation makes of the schema registry's topic. It is zero if the registry is off.
	SchemasTopic metadata.NewTopic
	// AutoCreated, if not nil, is called with each topic that a client's Metadata request has created.
	AutoCreated func(topic, clientID string)
	// LogDirs returns the log directories, for DescribeLogDirs.
	LogDirs func() []LogDir
	// DiskLimit is the total log size that the disk budget allows, or 0 if there is no budget.
	DiskLimit int64
	// Quorum returns this broker's view of the metadata quorum.
	Quorum func() quorum.Quorum
	// DescribeQuorum returns the active controller's view of the metadata quorum.
	DescribeQuorum func(ctx context.Context) (quorum.Quorum, error)
	// Context is canceled when the broker stops. That also cancels the handlers' requests to the controller.
	Context context.Context

	quotas   *quota.Quotas
	settings settings
	fetches  fetchSessionCache
	replicas replicaSessions
	// markerOrder keeps the transaction markers from other brokers in order. It drops markers that arrive on an old
	// connection after their sender has used a newer one.
	markerOrder     txncoord.MarkerOrder
	internalTopicMu sync.Mutex // held while an internal topic is created
	streams         streamsTopics
	table           [maxAPIKey + 1]*API
}

// maxAPIKey is the largest API key that exists.
const maxAPIKey = 94

// Init initializes the handlers. It is called once, after the fields are set and before the first request.
func (h *Handlers) Init() {
	if h.Admission == nil {
		h.Admission = h.Transactions
	}
	if h.Host == nil {
		h.Host = processHost{}
	}
	if h.WallMillis == nil {
		h.WallMillis = func() int64 { return h.Now().UnixMilli() }
	}
	h.startSettings()
	h.startQuotas()
	for _, a := range APIs() {
		h.table[a.Key] = &a
	}
}

// LogDir is one of the broker's log directories. Sizes are -1 where they are unknown.
type LogDir struct {
	Path                  string
	TotalBytes, FreeBytes int64
	Err                   error
	// Cordoned means that the directory gets no new replicas (KIP-1066).
	Cordoned bool
	// Futures are the replicas that are being moved to this directory.
	Futures []FutureReplica
}

// FutureReplica is the incomplete copy of a replica that is being moved, with its size in bytes and its offset lag.
type FutureReplica struct {
	Topic     string
	Partition int32
	Size, Lag int64
}

// Endpoints resolves the address that a broker advertises to a client. The address depends on the listener to which the
// client is connected.
type Endpoints interface {
	Endpoint(c *wire.Conn, broker *metadata.BrokerInfo) (host string, port int32, ok bool)
}

// endpoint returns the address at which the client of r reaches a broker. ok is false if that broker is unknown or
// fenced, or doesn't have the listener on which r arrived (CONN-15, CONN-16).
func (h *Handlers) endpoint(r *wire.Request, nodeID int32) (host string, port int32, ok bool) {
	return h.endpointIn(h.Metadata.Image(), r, nodeID)
}

// Handle handles a request. It is the wire.Server's handler.
func (h *Handlers) Handle(r *wire.Request) {
	a := h.table[r.Key]
	if a == nil { // package wire has already rejected unknown API keys
		r.Close(fmt.Errorf("this broker has no handler for API key %d", r.Key))
		return
	}

	if h.quotas.Limits(quota.Produced, quota.Fetched, quota.Time) && !r.Internal() {
		h.handleWithQuota(a, r)
		return
	}
	a.handle(h, r)
}

// layers returns the broker's config layers, plus those of the given topic if topic is not empty.
func (h *Handlers) layers(img *metadata.Image, topic string) config.Layers {
	return img.Layers(h.Static, h.NodeID, topic)
}

// advertised returns the APIs that the ApiVersions response lists.
func (h *Handlers) advertised() []kmsg.ApiVersionsResponseApiKey {
	var keys []kmsg.ApiVersionsResponseApiKey
	for _, a := range h.table {
		if a != nil && !a.Unadvertised {
			k := kmsg.NewApiVersionsResponseApiKey()
			k.ApiKey, k.MinVersion, k.MaxVersion = int16(a.Key), a.AdvertisedMin, a.Max
			keys = append(keys, k)
		}
	}
	return keys
}
