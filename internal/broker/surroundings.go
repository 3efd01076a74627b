package broker

import (
	"context"
	"log/slog"
	"net"

	"github.com/kbroker/kbroker/cluster/formation"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Surroundings are what a program that runs several brokers gives each of them in place of the machine's network and
// disk (package localcluster). The zero value leaves a broker with those.
type Surroundings struct {
	// Listen opens a listener for clients, by its name and the address that the settings have for it. nil: the machine's
	// network.
	Listen func(name, address string) (net.Listener, error)
	// Memory has the data of a broker that keeps them in memory. They outlive the broker with it. nil: they end with the
	// broker.
	Memory *Memory
	// History is what clients remember from before a reset. All brokers of a cluster share it, and it outlives them. If
	// nil, the broker has its own.
	History *reset.History
	// Cluster is the broker's cluster, if all of its brokers run in this program. nil: the settings say how to find them.
	Cluster *Cluster
	// Control steers the whole cluster, of which Steered returns this broker's part. nil: the broker gets one of its own.
	Control *control.Control
	// Clusters runs further clusters in this program; nil: it runs none.
	Clusters control.Clusters
}

// Steered returns what a Control steers of this broker, which is nothing until it is up.
func (b *Broker) Steered() []control.Broker { return b.steered() }

// reserve binds every address of every listener, or none.
func (s *Surroundings) reserve(ctx context.Context, specs []listenerSpec) (reserved []reservation, err error) {
	if s.Listen == nil {
		return reserve(ctx, specs)
	}
	for _, spec := range specs {
		for _, address := range spec.addresses {
			l, err := s.Listen(spec.name, address)
			if err != nil {
				release(reserved)
				return nil, cantListen(spec.setting, address, err, aFreeAddress)
			}
			reserved = append(reserved, reservation{listenerSpec: spec, address: address, given: l})
		}
	}
	return reserved, nil
}

// Cluster is a cluster whose brokers all run in one program. They know each other beforehand, so they need no gossip.
// Each broker has a Cluster of its own.
type Cluster struct {
	ID string
	// Founders are all brokers, with their addresses in the network of Listener and Dial.
	Founders []formation.Founder
	// Listener accepts the other brokers' connections. When a reset replaces what a broker holds, it ends, and there
	// has to be another one before the broker begins anew (reset.Cluster.Reconnect).
	Listener net.Listener
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
}

// Memory has the data of a broker that keeps them in memory: all that it finds again when it is started again. The zero
// Memory is empty and ready for use. Only one broker may use it at a time.
type Memory struct {
	records  *memoryKeeper
	metadata *vfs.Mem
}

// Clear forgets all data. No broker may use them.
func (m *Memory) Clear() { m.replace(nil, nil) }

// replace puts other data in their place, which the next start finds. nil: none. A nil Memory keeps nothing.
func (m *Memory) replace(records *memoryKeeper, metadata *vfs.Mem) {
	if m != nil {
		m.records, m.metadata = records, metadata
	}
}

// keeper returns what watches the memory of records. A nil Memory has new, empty records each time.
func (m *Memory) keeper(budget int64, log *slog.Logger) *memoryKeeper {
	if m == nil {
		return newMemoryKeeper(budget, log)
	}
	if m.records == nil {
		m.records = newMemoryKeeper(budget, log)
	}
	k := *m.records
	k.log = log
	return &k
}

// metadataFS returns the file system for metadata. They have one of their own, so that they don't fail when records
// have used up the memory budget. A nil Memory has a new, empty one each time.
func (m *Memory) metadataFS() *vfs.Mem {
	if m == nil {
		return vfs.NewMem(vfs.MemOptions{})
	}
	if m.metadata == nil {
		m.metadata = vfs.NewMem(vfs.MemOptions{})
	}
	return m.metadata
}
