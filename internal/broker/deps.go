package broker

import (
	"context"
	"net"
	"net/http"

	"github.com/kbroker/kbroker/cluster/formation"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Deps replaces the machine's network and disk for a broker in an in-process cluster (package localcluster).
// The zero value uses the real network and disk.
type Deps struct {
	// Listen opens a client listener, given its name and configured address. nil means the machine's network.
	Listen func(name, address string) (net.Listener, error)
	// Memory holds the data of an in-memory broker across restarts. If nil, the data is lost when the broker stops.
	Memory *Memory
	// History records the state that clients may still have cached from before a reset. It is shared by all brokers of a
	// cluster, and outlives them. If nil, the broker creates its own.
	History *reset.History
	// Cluster is the broker's in-process cluster. If nil, the configuration determines how it finds other brokers.
	Cluster *Cluster
	// Control is the control API of the whole cluster, which reaches this broker through ControlledBrokers. If nil, the
	// broker creates its own.
	Control *control.Control
	// TieredStore is the object store for tiered storage. If nil, the broker opens the configured one with
	// OpenTieredStore.
	TieredStore objectstore.Store
	// Clusters runs additional clusters in this process. It may be nil.
	Clusters control.Clusters
	// WrapAPI, if set, is a middleware for the control API and the schema registry.
	WrapAPI func(http.Handler) http.Handler
	// SharedHTTPPorts is set if the configured HTTP ports belong to the whole cluster. The broker then doesn't open them,
	// and gets their requests through HTTPServer.
	SharedHTTPPorts bool
	// DelayFailedFetches delays Fetch responses that have errors, which otherwise happens only after a reset. Set it if
	// the broker may run in a testing/synctest bubble; see reset.DelayFailedFetches.
	DelayFailedFetches bool
	// ServeAfter, if not nil, makes clients wait until it is closed. The broker starts, and opens its ports, before that.
	ServeAfter <-chan struct{}
}

func (d Deps) wrapAPI(h http.Handler) http.Handler {
	if d.WrapAPI == nil {
		return h
	}
	return d.WrapAPI(h)
}

// ControlledBrokers returns this broker for the control API. The result is empty until the broker is up.
func (b *Broker) ControlledBrokers() []control.Broker { return b.controlledBrokers() }

// Cluster describes an in-process cluster. Its brokers know each other in advance, so they need no gossip. Each broker
// has its own Cluster value.
type Cluster struct {
	ID string
	// InitialVoters lists all brokers of the cluster, with their addresses in the network that Listener and Dial use.
	InitialVoters []formation.InitialVoter
	// Listener accepts connections from the other brokers. A reset closes it, so reset.Cluster.Reconnect must provide a
	// new listener before the broker's new state starts.
	Listener net.Listener
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
}

// Memory holds the data of an in-memory broker across restarts. The zero Memory is empty and ready for use. Only one
// broker may use it at a time.
type Memory struct {
	records, metadata *vfs.Mem
}

// Clear discards all data. No broker may be using it.
func (m *Memory) Clear() { m.replace(nil, nil) }

// replace sets the data for the next startup; nil means no data. It does nothing if m is nil.
func (m *Memory) replace(records, metadata *vfs.Mem) {
	if m != nil {
		m.records, m.metadata = records, metadata
	}
}

// recordsFS returns the file system that holds the records. If m is nil, each call returns a new, empty file system.
func (m *Memory) recordsFS(budget int64) *vfs.Mem {
	if m == nil {
		return newRecordsFS(budget)
	}
	if m.records == nil {
		m.records = newRecordsFS(budget)
	}
	return m.records
}

// metadataFS returns the file system for metadata. It is separate, so that metadata writes don't fail when records have
// exhausted the memory budget. If m is nil, each call returns a new, empty file system.
func (m *Memory) metadataFS() *vfs.Mem {
	if m == nil {
		return vfs.NewMem(vfs.MemOptions{})
	}
	if m.metadata == nil {
		m.metadata = vfs.NewMem(vfs.MemOptions{})
	}
	return m.metadata
}
