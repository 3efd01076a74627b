package broker

import (
	"context"
	"net/http"

	"github.com/kbroker/kbroker/internal/httpapi"
)

// startHTTP opens the HTTP port and the schema registry's port, unless they are disabled. Request metrics are collected
// in either case.
func (b *Broker) startHTTP(ctx context.Context) error {
	budgets := []httpapi.Budget{{Name: "requests", State: func() (used, limit int64) {
		if !b.up.Load() {
			return 0, 0
		}
		s := b.server.Stats()
		return s.FrameMemoryInUse, s.FrameMemory
	}}}
	if b.cfg.InMemory() {
		budgets = append(budgets, httpapi.Budget{Name: "records", State: func() (used, limit int64) {
			if live := b.live(); live != nil {
				used = live.memory.fs.Used()
			}
			return used, memoryBudget(b.cfg)
		}})
	}
	var controlAPI http.Handler
	if b.cfg.Control {
		controlAPI = b.Control().Handler()
	}
	guard := b.newHTTPAuth()
	b.newRegistry(guard)
	b.http = httpapi.New(httpapi.Deps{
		Version: b.cfg.Version, Ready: b.serving, Topics: topicMetrics{b}, Groups: groupMetrics{b},
		EndsElsewhere: func(p []httpapi.PartitionID) map[httpapi.PartitionID]int64 {
			return b.current.Load().remoteEndOffsets(p)
		}, Connections: connectionMetrics{b}, Disk: diskMetrics{b}, Cleaner: cleanerMetrics{b},
		Transactions: transactionMetrics{b}, Cluster: b.view,
		Budgets: budgets, Advertised: b.endpoints, AdvertisedAtRunTime: b.cfg.AdvertisedAtRunTime,
		Redpanda: b.redpandaAdmin(),
		Control:  controlAPI, Console: b.consoleHandler(), Registry: b.registry.forHTTP(), Guard: guard,
		Links: b.linksForHTTP(guard), Backup: b.backupHandler(guard), Self: b.self(), Logger: b.loggers.Logger("httpapi"),
		Tier: b.tierHandler(guard),
	})
	httpCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	b.stopHTTP = stop
	if b.cfg.HTTP != "" {
		listeners, err := listenAll(ctx, b.cfg.HTTP)
		if err != nil {
			return listenError("http", b.cfg.HTTP, err, "choose another address, or pass --http off")
		}
		b.httpAddr = listeners[0].Addr()
		for _, l := range listeners {
			b.components.Go(func() error { return b.http.Serve(httpCtx, b.encryption.encryptedHTTP(l)) })
		}
	}
	return b.serveRegistry(ctx, httpCtx)
}
