package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/config"
)

// acceptBackoff is the backoff after a failed accept, for example when the process is out of file descriptors.
const acceptBackoff = time.Second

// acceptControllerProbes accepts connections at the addresses of Kafka's controller listeners until ctx is done.
// kbroker serves nothing there, but health checks written for Kafka test whether the port is open. The broker works
// without these ports, so it neither waits for them nor fails because of them.
func acceptControllerProbes(ctx context.Context, cfg *config.Config, log *slog.Logger) {
	for _, address := range cfg.ControllerListeners {
		go func() {
			if err := closeConnections(ctx, address); err != nil && ctx.Err() == nil {
				logger.New(log.Handler(), cfg.LogLevel).Logger(logger.Root).Warn(
					"cannot listen on the controller port, so probes of that port will fail", "error", err)
			}
		}()
	}
}

// closeConnections listens at address, and closes every connection that it accepts.
func closeConnections(ctx context.Context, address string) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	for {
		conn, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil:
			time.Sleep(acceptBackoff)
		default:
			_ = conn.Close()
		}
	}
}
