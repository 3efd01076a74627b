package broker

import (
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// self provides the broker's information for GET /status and GET /config.
type self struct {
	b       *Broker
	started time.Time
}

func (b *Broker) self() httpapi.Self { return self{b, time.Now()} }

func (s self) Status() httpapi.BrokerStatus {
	cfg := s.b.cfg
	status := httpapi.BrokerStatus{Profile: string(cfg.Profile), Started: s.started, Now: time.Now(),
		Listeners: []string{}, Capacities: []httpapi.Capacity{}, Warnings: len(cfg.Warnings)}
	for _, l := range cfg.Listeners {
		for _, address := range l.Addresses {
			status.Listeners = append(status.Listeners, l.Name+"://"+address)
		}
	}
	live := s.b.live()
	if live == nil {
		return status
	}
	status.Tier = tierStatus(live.node)
	budget := func(name string, used, limit int64) {
		status.Capacities = append(status.Capacities,
			httpapi.Capacity{Name: name, TotalBytes: limit, FreeBytes: max(0, limit-used)})
	}
	if cfg.InMemory() {
		budget(httpapi.MemoryBudgetName, live.memory.fs.Used(), memoryBudget(cfg))
		return status
	}
	for _, d := range live.logDirs() {
		status.Capacities = append(status.Capacities, httpapi.Capacity{Name: d.Path, TotalBytes: d.TotalBytes,
			FreeBytes: d.FreeBytes, Failed: d.Err != nil})
	}
	if disk := live.node.DiskStats(); disk.BudgetBytes > 0 {
		budget(httpapi.DiskBudgetName, disk.UsedBytes, disk.BudgetBytes)
	}
	return status
}

func (s self) Certificates() []httpapi.Certificate {
	all := []httpapi.Certificate{}
	if c := s.b.cfg.Cluster; c != nil && c.CertFile != "" {
		// The error is ignored here, because the inter-broker listener logs a warning about an unreadable certificate.
		if chain, err := tlskeys.Certificates("", c.CertFile); err == nil {
			all = append(all, httpapi.Certificate{Listener: "internal", Ends: chain[0].NotAfter})
		}
	}
	// Don't read b.encryption before the broker is ready, because startup may still replace it.
	if !s.b.ready.Load() || s.b.encryption == nil {
		return all
	}
	reloaders := maps.Clone(s.b.encryption.reloaders)
	if k := s.b.encryption.http; k != nil {
		// The map key "http" can't collide with a listener name, because listener names are upper case.
		reloaders["http"] = k
	}
	for _, name := range slices.Sorted(maps.Keys(reloaders)) {
		if c := reloaders[name].Certificate(); c != nil {
			all = append(all, httpapi.Certificate{Listener: name, Ends: c.NotAfter})
		}
	}
	return all
}

func (s self) Settings(defaults bool) (httpapi.Settings, bool) {
	if s.b.cfg.NoHTTPUsers {
		return httpapi.Settings{}, false
	}
	settings := httpapi.Settings{Settings: s.b.cfg.Effective(defaults), Warnings: []string{}}
	if live := s.b.live(); live != nil {
		settings.Settings = config.WithChanges(settings.Settings,
			live.node.Image().Layers(s.b.cfg.Static, s.b.cfg.NodeID, ""))
	}
	for _, w := range s.b.cfg.Warnings {
		settings.Warnings = append(settings.Warnings, w.String())
	}
	return settings, true
}
