package broker

import (
	"context"
	"net/http"
	"sync"

	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/broker/security"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/redpanda/admin"
)

// startHTTP opens the HTTP port and the schema registry's port, unless they are disabled. Request metrics are collected
// in either case.
func (b *Broker) startHTTP(ctx context.Context) (err error) {
	b.newHTTPServer()
	b.logLoopbackPaths()
	if b.options.SharedHTTPPorts {
		return nil
	}

	if b.httpPorts, err = listen.OpenHTTP(ctx, b.cfg, b.options.FallbackHTTP, b.log); err != nil {
		return err
	}
	if address := b.HTTPAddr(); address != nil && b.options.HTTPBound != nil {
		b.options.HTTPBound(address)
	}

	httpCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	b.stopHTTP = stop
	for _, l := range b.httpPorts.HTTP {
		b.components.Go(func() error { return b.http.Serve(httpCtx, b.encryption.EncryptedHTTP(l)) })
	}
	for _, l := range b.httpPorts.Registry {
		b.components.Go(func() error { return b.http.ServeRegistry(httpCtx, b.encryption.EncryptedHTTP(l)) })
	}
	return nil
}

// HTTPServer returns the handlers of the HTTP ports, for Deps.SharedHTTPPorts.
func (b *Broker) HTTPServer() *httpapi.Server { return b.http }

// onFirstRequest returns a handler that isn't created until it is needed, which shortens the startup.
func onFirstRequest(create func() http.Handler) http.Handler {
	handler := sync.OnceValue(create)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handler().ServeHTTP(w, r) })
}

// newHTTPServer creates the schema registry and the HTTP server. Both exist before the node does, and outlive a reset,
// so they look up the current state for each request.
func (b *Broker) newHTTPServer() {
	var controlAPI http.Handler
	if b.cfg.Control {
		controlAPI = b.options.wrapAPI(b.Control().Handler())
	}
	guard := security.NewHTTPGuard(b.cfg, security.HTTPGuardDeps{Authorizer: b.authorizer, StoredLogins: b.storedLogins,
		Denials: b.denials, Logger: b.loggers.Logger("httpapi")})
	b.newRegistry()

	metrics := b.view.Metrics()
	b.http = httpapi.New(httpapi.Deps{
		Version: b.cfg.Version,
		Ready:   b.serving,
		Cluster: b.view,
		Self:    b.view.Self(),
		Pprof:   b.cfg.Pprof,
		NoUsers: b.cfg.NoHTTPUsers,
		Guard:   guard,
		Logger:  b.loggers.Logger("httpapi"),

		Topics: metrics, Coordinators: metrics, Connections: metrics, Disk: metrics, Cleaner: metrics,
		Budgets:         b.memoryBudgets(),
		SuppressedLines: map[string]func() uint64{"denial": b.denials.Suppressed, "rebalance": b.rebalanceLines.Suppressed},
		EndsElsewhere: func(p []httpapi.PartitionID) map[httpapi.PartitionID]int64 {
			return b.current.Load().remoteEndOffsets(p)
		},

		Advertised:          b.endpoints,
		AdvertisedAtRunTime: b.cfg.AdvertisedAtRunTime,

		Redpanda: b.redpandaAdmin(),
		Control:  controlAPI,
		Console:  b.consoleHandler(),
		Registry: b.registry.forHTTP(b.options.WrapAPI),
		Links:    b.linkMetrics(),
		Follow:   b.linksHandler(),
		Backups:  b.backupsForHTTP(),
		Tier:     b.tierHandler(),
		Scrub:    scrubAPI{b},
	})
}

// memoryBudgets lists the budgets for the metrics: requests, responses, and an in-memory broker's records.
func (b *Broker) memoryBudgets() []httpapi.Budget {
	budgets := []httpapi.Budget{{Name: "requests", State: func() (used, limit int64) {
		if !b.up.Load() {
			return 0, 0
		}
		stats := b.server.Stats()
		return stats.FrameMemoryInUse, stats.FrameMemory
	}}, {Name: "responses", State: func() (used, limit int64) {
		if !b.up.Load() {
			return 0, 0
		}
		stats := b.server.Stats()
		return stats.ResponseMemoryInUse, stats.ResponseMemory
	}}}
	if b.cfg.InMemory() {
		budgets = append(budgets, httpapi.Budget{Name: "records", State: func() (used, limit int64) {
			if live := b.live(); live != nil {
				used = live.memory.fs.Used()
			}
			return used, memoryBudget(b.cfg)
		}})
	}
	return budgets
}

// redpandaAdmin returns the handlers of Redpanda's Admin API.
func (b *Broker) redpandaAdmin() *admin.API {
	ready := func() (node admin.Node, id, controller int32) {
		s := b.live()
		if s == nil || !b.serving() {
			return nil, -1, -1
		}
		return s.node, s.broker.cfg.NodeID, s.node.Quorum().LeaderID
	}
	return &admin.API{Static: b.cfg.Static, Ready: ready, Log: b.loggers.Logger("httpapi")}
}
