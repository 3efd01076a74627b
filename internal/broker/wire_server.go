package broker

import (
	"context"
	"errors"

	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
)

// startWire opens the Kafka listeners.
func (b *Broker) startWire(ctx context.Context) error {
	limits, err := b.wireLimits(ctx, config.Layers{Static: b.cfg.Static})
	if err != nil {
		return err
	}
	release := b.cfg.Static.KafkaVersion()
	b.server = wire.New(wire.Config{
		APIs: handlers.WireAPIsOf(release), VersionHint: handlers.VersionHint(release),
		Handle: b.handle, Limits: limits, Logger: b.loggers.Logger("wire"),
		Observe: b.http.Observe, Admit: b.admit,
	})
	s := b.current.Load()
	b.use(s)
	b.watchNode(s.node)
	b.up.Store(true)
	reserved := b.reserved
	b.reserved = nil
	allowReuse(reserved)
	bound, err := open(reserved)
	if err != nil {
		return err
	}
	for i := range bound {
		bound[i].SASL = b.saslServers[bound[i].Name]
		bound[i].Net = b.encryption.encrypt(bound[i].Name, bound[i].Net)
	}
	b.listeners = bound
	wireCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	b.stopWire = stop
	b.runSASL(wireCtx)
	b.injectFaults(wireCtx)
	b.components.Go(func() error { return b.encryption.run(wireCtx) })
	b.components.Go(func() error {
		err := b.server.Serve(wireCtx, bound)
		if errors.Is(err, wire.ErrServed) { // Stop was called before Serve
			return nil
		}
		return err
	})
	return nil
}
