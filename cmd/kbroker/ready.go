package main

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/config"
)

// addresses are those of a broker that is ready.
type addresses interface {
	Addrs() []string
	RegistryURL() string
}

// announce tells those who wait for it that the broker is ready: systemd, and whoever reads out.
func announce(cfg *config.Config, at addresses, log *slog.Logger, out io.Writer) {
	if cfg.ReadyText != "" {
		names := strings.NewReplacer("{listen}", strings.Join(at.Addrs(), ","), "{registry}", at.RegistryURL())
		fmt.Fprintln(out, names.Replace(cfg.ReadyText))
	}
	tellSystemd(log)
}

// othersTime is how long systemd waits for a broker that waits for others of its cluster.
const othersTime = 10 * time.Second

// dontWaitForOthers tells systemd after a while that a broker has started, whether it is ready or not. Otherwise, who
// starts the brokers of a new cluster one after the other would never get to the second one. The returned function
// ends this.
func dontWaitForOthers(log *slog.Logger, after time.Duration) (end func() bool) {
	return time.AfterFunc(after, func() { tellSystemd(log) }).Stop
}

// tellSystemd says that the service has started, if systemd has started it and waits for that.
func tellSystemd(log *slog.Logger) {
	if socket := os.Getenv("NOTIFY_SOCKET"); socket != "" {
		if err := notify(socket, "READY=1"); err != nil {
			log.Warn("systemd can't be told that the broker is ready", "error", err)
		}
	}
}

// notify sends a state to the socket of a service manager, as sd_notify does. A name that begins with @ is an abstract
// one, which package net takes as it is.
func notify(socket, state string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // the message is sent or lost by then
	_, err = conn.Write([]byte(state))
	return err
}
