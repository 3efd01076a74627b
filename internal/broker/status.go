package broker

import (
	"crypto/x509"

	"github.com/kbroker/kbroker/internal/broker/status"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// serving reports whether a produce request can succeed. It determines the response of GET /ready.
func (b *Broker) serving() bool { return b.ready.Load() && b.view.CanServe() }

// statusSource implements status.Source.
type statusSource struct{ b *Broker }

func (s statusSource) Started() bool                     { return s.b.ready.Load() }
func (s statusSource) BoundPort(l config.Listener) int   { return s.b.boundPort(l) }
func (s statusSource) MemoryExhausted() bool             { return s.b.memoryExhausted() }
func (s statusSource) Advertised(listener string) string { return s.b.endpoints.Advertised(listener) }

func (s statusSource) Live() *status.Live {
	live := s.b.live()
	if live == nil {
		return nil
	}
	return &status.Live{Node: live.node, Groups: live.groups, Transactions: live.transactions, Server: s.b.server,
		SASLServers: s.b.saslServers, Capacities: live.capacities, RemoteLogStarts: live.remoteLogStarts}
}

// hasKeys reports whether the TLS keys may be read. Until the broker is ready, startup may still replace them.
func (s statusSource) hasKeys() bool { return s.b.ready.Load() && s.b.encryption != nil }

func (s statusSource) Certificates() map[string]*x509.Certificate {
	if !s.hasKeys() {
		return nil
	}
	return s.b.encryption.Certificates()
}

func (s statusSource) RejectedCertificates() map[string]string {
	if !s.hasKeys() {
		return nil
	}
	return s.b.encryption.RejectedCertificates()
}

// capacities returns the usage of the data directories and the disk budget, or of the memory budget.
func (s *state) capacities() (all []httpapi.Capacity) {
	budget := func(name string, used, limit int64) httpapi.Capacity {
		return httpapi.Capacity{Name: name, TotalBytes: limit, FreeBytes: max(0, limit-used)}
	}
	if s.broker.cfg.InMemory() {
		return []httpapi.Capacity{budget(httpapi.MemoryBudgetName, s.node.MemoryUsed(), memoryBudget(s.broker.cfg))}
	}
	for _, d := range s.logDirs() {
		all = append(all, s.capacityOf(d))
	}
	if disk := s.node.DiskStats(); disk.BudgetBytes > 0 {
		all = append(all, budget(httpapi.DiskBudgetName, disk.UsedBytes, disk.BudgetBytes))
	}
	return all
}
