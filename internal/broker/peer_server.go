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
func (s *state) serveBrokers(ctx context.Context) error {
	listeners := s.membership.listener()
	if len(listeners) == 0 {
		return nil
	}
	limits, err := s.broker.wireLimits(ctx, config.Layers{Static: s.broker.cfg.Static})
	if err != nil {
		return err
	}
	server := wire.New(wire.Config{APIs: handlers.WireAPIs(), Handle: s.handlers.Handle, Limits: limits,
		Logger: s.broker.loggers.Logger("wire")})
	wireCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	s.stopBrokers = stop
	context.AfterFunc(wireCtx, s.broker.control.Faults().AttachPeers(server, s.broker.cfg.NodeID, func() faults.Broker {
		return faultTarget{s}
	}))
	s.running.Go(func() error {
		if err := server.Serve(wireCtx, listeners); !errors.Is(err, wire.ErrServed) {
			return err
		}
		return nil
	})
	return nil
}
