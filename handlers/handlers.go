// Package handlers answers Kafka's requests: one file per API, NN_name.go, listed in table.go. Handlers run on the
// connection's goroutine, in the order of arrival. They answer at once, or later when what they wait for has come
// (records, a commit, a rebalance). They use the layers below only through the interfaces in deps.go,
// and get their timers and goroutines from a Host.
//
// If a handler refuses a part of the input, that part changes no state. The error is reported on the row that it
// belongs to, and the other rows are handled.
package handlers

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/auth/quota"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Handlers holds what all handlers share. The fields are set before the first request and don't change.
type Handlers struct {
	NodeID     int32
	Metadata   Metadata
	Partitions Partitions
	Replicas   Replicas
	// CatchUp returns nil once this broker has carried out all changes that were committed when it was called; nil: it
	// always has.
	CatchUp      func(ctx context.Context) error
	Groups       Groups
	Transactions Transactions

	ConsumerGroups  ConsumerGroups
	ShareGroups     ShareGroups
	SharePartitions SharePartitions
	StreamsGroups   StreamsGroups
	// ShareStates answers for every share partition, ShareCoordinator only for those that this broker coordinates.
	ShareStates, ShareCoordinator ShareStates

	// Admission is asked before records of a transaction are appended. If nil, Init sets it to Transactions, which is
	// enough for a broker that is alone.
	Admission   Admission
	Markers     Markers
	ProducerIDs ProducerIDs
	// Ingest decides which records a topic accepts from clients.
	Ingest ingest.Gate
	// Authorizer decides what clients may do; nil allows everything.
	Authorizer Authorizer
	// OwnUsers are the users of --user, whose passwords only a restart changes.
	OwnUsers map[string]config.Secret
	// Links is nil if the broker follows no other cluster, and never will.
	Links Links
	// Tokens is nil if there are no delegation tokens.
	Tokens    Tokens
	Endpoints Endpoints
	Static    *config.Static
	Log       *slog.Logger
	Loggers   Loggers
	// Now is the machine's time, for quotas and connections. WallMillis is the time of day that users see, which tests can
	// move; nil: Now's.
	Now        func() time.Time
	WallMillis func() int64
	// Host is nil for the process's own timers and goroutines.
	Host Host
	// ClampReplicas lowers the replication factor of new topics to the number of brokers (dev profile).
	ClampReplicas bool
	// LogDirs returns the log directories, for DescribeLogDirs.
	LogDirs func() []LogDir
	// Quorum returns the state of the metadata log as this broker knows it.
	Quorum func() quorum.Quorum
	// DescribeQuorum returns the state of the metadata log as its leader knows it.
	DescribeQuorum func(ctx context.Context) (quorum.Quorum, error)
	// Context ends when the broker stops. It bounds what handlers ask of the controller.
	Context context.Context

	quotas   *quota.Quotas
	settings settings
	fetches  fetchState
	replicas replicaSessions
	// markerOrder puts the transaction markers that other brokers' coordinators send into their order.
	markerOrder txncoord.MarkerOrder
	internal    sync.Mutex // held while an internal topic is created
	streams     streamsTopics
	table       [maxAPIKey + 1]*API
}

// maxAPIKey is the largest API key that exists.
const maxAPIKey = 94

// Init completes the handlers. It is called once, after the fields are set and before the first request.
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
	// Cordoned says that the directory gets no new replicas (KIP-1066).
	Cordoned bool
	// Futures are the replicas that are being moved to this directory.
	Futures []FutureReplica
}

// FutureReplica is the unfinished copy of a replica that is being moved: its size in bytes, and how many offsets it
// lacks.
type FutureReplica struct {
	Topic     string
	Partition int32
	Size, Lag int64
}

// Endpoints tells at which address a client reaches a broker. This depends on the listener of the client's connection.
type Endpoints interface {
	Endpoint(c *wire.Conn, broker *metadata.BrokerInfo) (host string, port int32, ok bool)
}

// endpoint returns the address at which the client of r reaches a broker. ok is false if that broker is unknown, or has
// no such listener (CONN-15, CONN-16).
func (h *Handlers) endpoint(r *wire.Request, nodeID int32) (host string, port int32, ok bool) {
	return h.endpointIn(h.Metadata.Image(), r, nodeID)
}

// Handle answers a request. It is wire's handler.
func (h *Handlers) Handle(r *wire.Request) {
	if a := h.table[r.Key]; a != nil { // wire lets no other key through
		if h.quotas.Limits(quota.Produced, quota.Fetched, quota.Time) && !r.Internal() {
			h.charged(a, r)
			return
		}
		a.handle(h, r)
		return
	}
	r.Close(nil)
}

// layers returns the settings of the broker and, unless topic is empty, of a topic, in the layers that config resolves.
func (h *Handlers) layers(img *metadata.Image, topic string) config.Layers {
	return img.Layers(h.Static, h.NodeID, topic)
}

// advertised returns the APIs that the ApiVersions answer lists.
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
