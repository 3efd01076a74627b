package broker

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/console"
	"github.com/kbroker/kbroker/internal/testutil/memnet"
	"github.com/kbroker/kbroker/wire"
)

// consoleHandler returns the handler for /ui and the paths below it, or nil if the console is disabled.
func (b *Broker) consoleHandler() http.Handler {
	if b.cfg.UI == config.UIOff {
		return nil
	}
	cfg := console.Config{
		Version: b.cfg.Version, NodeID: b.cfg.NodeID, Writes: b.cfg.UI == config.UIWrite, Health: b.view,
		Registry: b.Registry(), SchemaTopic: b.cfg.Registry.Topic, Follows: b.cfg.Follow.Control,
		Users: slices.Collect(maps.Keys(b.cfg.Users())), Authorizer: b.cfg.Static.Authorizer() != nil,
		Cluster: func() console.Cluster {
			if live := b.live(); live != nil {
				return consoleCluster{live}
			}
			return nil
		},
		Addresses: func() []string {
			if !b.ready.Load() { // the listeners are still being bound
				return nil
			}
			return b.Addrs()
		},
		Go: func(f func()) { b.components.Go(func() error { f(); return nil }) },
	}
	if b.cfg.Control {
		cfg.Journal = b.control.Journal()
	}
	return console.New(cfg)
}

// consoleCluster adapts the broker's state to the interface that package console uses.
type consoleCluster struct{ s *state }

func (c consoleCluster) Image() *metadata.Image   { return c.s.node.Image() }
func (c consoleCluster) Context() context.Context { return c.s.handlers.Context }
func (c consoleCluster) NowMillis() int64         { return c.s.broker.options.Clock.NowMillis() }

// Connect returns a dial function for the console. The function connects to this broker's handlers in memory, for as
// long as they run, and to other brokers at their internal ports.
func (c consoleCluster) Connect() func(context.Context, int32) (net.Conn, error) {
	var network memnet.Network
	l, err := network.Listen("127.0.0.1:0")
	if err != nil {
		return func(context.Context, int32) (net.Conn, error) { return nil, err }
	}
	server := wire.New(wire.Config{APIs: handlers.WireAPIs(), Handle: c.s.handlers.Handle, Limits: wire.DefaultLimits(),
		Logger: c.s.broker.loggers.Logger("wire")})
	c.s.broker.components.Go(func() error {
		return server.Serve(c.Context(), []wire.Listener{{Name: listen.InternalName, Net: l, Internal: true}})
	})
	return func(ctx context.Context, node int32) (net.Conn, error) {
		if node == c.s.broker.cfg.NodeID {
			return network.DialContext(ctx, "tcp", l.Addr().String())
		}
		if dial := c.s.membership.dialer(); dial != nil {
			return dial(ctx, node)
		}
		return nil, errors.New("can't connect to another broker: this broker is not part of a cluster")
	}
}
