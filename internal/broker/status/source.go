// Package status reports on a running broker and its cluster: readiness, GET /status, GET /cluster and the metrics.
//
// The HTTP server starts before everything that it reports on, and outlives a reset. Each report therefore asks a
// [Source] for the current components, and must give a result if they don't exist yet.
package status

import (
	"crypto/x509"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/wire"
)

// Source is the broker that is reported on.
type Source interface {
	// Live returns nil while the broker's components are being created, and always on a dedicated controller.
	Live() *Live
	// Started reports whether the startup is complete, and the shutdown hasn't begun.
	Started() bool
	// MemoryExhausted reports whether an in-memory broker has used up its memory budget.
	MemoryExhausted() bool
	// BoundPort returns the port of a listener's first address. It may be called only if Started reports true.
	BoundPort(l config.Listener) int
	// Advertised returns the address that a listener advertises.
	Advertised(listener string) string
	// Certificates returns the certificates of the client and HTTP listeners by name, once the broker is ready.
	Certificates() map[string]*x509.Certificate
	// RejectedCertificates returns why those listeners have rejected a renewed certificate, by name and without paths.
	RejectedCertificates() map[string]string
}

// Live holds the components of a broker that serves clients.
type Live struct {
	Node         *cluster.Node
	Groups       *groupcoord.Service
	Transactions *txncoord.Service
	Server       *wire.Server
	SASLServers  map[string]*sasl.Server // by listener name
	// Capacities returns the usage of the data directories, or of the memory budget.
	Capacities func() []httpapi.Capacity
	// RemoteLogStarts queries other brokers for the log start offsets of the partitions that they lead.
	RemoteLogStarts func([]httpapi.PartitionID) map[httpapi.PartitionID]int64
}
