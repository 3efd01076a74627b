package broker

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// newWireServer creates the server for clients, which is the last component. It has no listeners until startWire.
func (b *Broker) newWireServer(ctx context.Context) error {
	limits, err := b.wireLimits(ctx, config.Layers{Static: b.cfg.Static})
	if err != nil {
		return err
	}
	release := b.cfg.Static.KafkaVersion()
	b.server = wire.New(wire.Config{
		APIs:        handlers.WireAPIsOf(release),
		VersionHint: handlers.VersionHint(release),
		Handle:      b.handle,
		Limits:      limits,
		Logger:      b.loggers.Logger("wire"),
		Observe:     b.http.Observe,
		Admit:       b.admit,
		Short:       b.shortOfResources,
		Clients:     &b.clients,

		ClusterElements: b.clusterElements,
		Listing:         b.listing,
	})

	s := b.current.Load()
	b.use(s)
	b.watchNode(s.node)
	b.endpoints.ApplyConfigs(s.node.Image().Layers(b.cfg.Static, b.cfg.NodeID, ""))
	b.up.Store(true)
	return nil
}

// startWire opens the Kafka ports that bindPorts has bound, and serves their connections.
func (b *Broker) startWire(ctx context.Context) error {
	reserved := b.reserved
	b.reserved = nil // Open takes the sockets over even if it fails, so Stop must not release them
	listeners, err := reserved.Open()
	if err != nil {
		return err
	}
	for i := range listeners {
		l := &listeners[i]
		l.SASL = b.saslServers[l.Name]
		l.Net = b.encryption.Encrypt(l.Name, l.Net)
	}
	b.listeners = listeners

	wireCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	b.stopWire = stop
	b.runSASL(wireCtx)
	b.injectFaults(wireCtx)
	b.components.Go(func() error { return b.encryption.Run(wireCtx) })
	b.components.Go(func() error {
		if turn := b.options.ServeAfter; turn != nil {
			select {
			case <-turn:
			case <-wireCtx.Done():
			}
		}
		err := b.server.Serve(wireCtx, listeners)
		if errors.Is(err, wire.ErrServed) { // Stop was called before Serve
			return nil
		}
		return err
	})
	return nil
}

func (b *Broker) wireLimits(ctx context.Context, layers config.Layers) (wire.Limits, error) {
	return listen.Limits(ctx, b.cfg, layers, memoryBudget(b.cfg))
}

// changeLimits applies dynamic connection limits.
func (b *Broker) changeLimits(layers config.Layers) {
	values := listen.DynamicLimits(b.cfg, layers)
	if slices.Equal(values, b.appliedLimits) {
		return
	}
	b.appliedLimits = values
	limits, err := b.wireLimits(context.Background(), layers)
	if err != nil {
		b.log.Warn("failed to apply an entry of max.connections.per.ip.overrides", "error", err)
	}
	b.server.SetLimits(limits)
	b.log.Debug("connection limits set", "connections", limits.MaxConnections, "per_address", limits.MaxConnectionsPerIP,
		"per_second", limits.ConnectionsPerSecond)
}

// boundPort returns the port of a listener's first address, or 0 if it is unknown.
func (b *Broker) boundPort(l config.Listener) int {
	if port := b.reserved.Port(l); port > 0 {
		return port
	}
	for _, open := range b.listeners { // after a reset, the ports are already open and no longer in b.reserved
		if at, err := netip.ParseAddrPort(open.Net.Addr().String()); err == nil && open.Name == l.Name {
			return int(at.Port())
		}
	}
	return 0
}

// clusterElements implements wire.Config.ClusterElements.
func (b *Broker) clusterElements() int {
	s := b.live()
	if s == nil {
		return 0
	}
	return s.handlers.ClusterElements()
}

// listing implements wire.Config.Listing.
func (b *Broker) listing(req kmsg.Request) wire.Listing {
	return b.current.Load().handlers.Listing(req)
}
