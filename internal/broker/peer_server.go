package broker

import (
	"context"
	"errors"

	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/wire"
)

// serveBrokers serves Kafka protocol requests from other brokers: follower fetches, transaction markers and coordinator
// requests. It uses a separate server, which starts before the client server and stops after it. While Stop waits for
// the last commits, client requests are no longer read, but followers must still be able to fetch.
func (b *state) serveBrokers(ctx context.Context) error {
	listeners := b.membership.listener()
	if len(listeners) == 0 {
		return nil
	}
	limits, err := b.wireLimits(ctx, config.Layers{Static: b.cfg.Static})
	if err != nil {
		return err
	}
	server := wire.New(wire.Config{APIs: handlers.WireAPIs(), Handle: b.handlers.Handle, Limits: limits,
		Logger: b.loggers.Logger("wire")})
	wireCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	b.stopBrokers = stop
	context.AfterFunc(wireCtx, b.control.Faults().AttachPeers(server, b.cfg.NodeID, func() faults.Broker {
		return faultTarget{b}
	}))
	b.running.Go(func() error {
		if err := server.Serve(wireCtx, listeners); !errors.Is(err, wire.ErrServed) {
			return err
		}
		return nil
	})
	return nil
}
