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

// addresses provides the listen addresses of a broker that is ready.
type addresses interface {
	Addrs() []string
	RegistryURL() string
	PrintStartupLines(stdout, stderr io.Writer)
}

// startupLinesText is the --ready-text that stands for the log lines of Kafka and Redpanda.
const startupLinesText = "{startup-lines}"

// announceReady prints --ready-text and notifies systemd.
func announceReady(cfg *config.Config, at addresses, log *slog.Logger, out, errOut io.Writer) {
	if cfg.ReadyText == startupLinesText {
		at.PrintStartupLines(out, errOut)
	} else if cfg.ReadyText != "" {
		names := strings.NewReplacer("{listen}", strings.Join(at.Addrs(), ","), "{registry}", at.RegistryURL())
		fmt.Fprintln(out, names.Replace(cfg.ReadyText))
	}
	notifySystemd(log)
}

// clusterStartTimeout is how long a broker waits for the rest of its cluster before it tells systemd that it has
// started, even though it isn't ready yet.
const clusterStartTimeout = 10 * time.Second

// notifySystemdAfter waits for delay and then notifies systemd that the broker has started, even if the broker isn't
// ready. The first broker of a new cluster isn't ready until the others run. Without this notification, "systemctl
// start" would block, and an operator who starts the brokers one by one would never get to the second.
func notifySystemdAfter(log *slog.Logger, delay time.Duration) (cancel func() bool) {
	return time.AfterFunc(delay, func() { notifySystemd(log) }).Stop
}

// notifySystemd reports readiness if the process is a systemd service of Type=notify.
func notifySystemd(log *slog.Logger) {
	if socket := os.Getenv("NOTIFY_SOCKET"); socket != "" {
		if err := notify(socket, "READY=1"); err != nil {
			log.Warn("failed to notify systemd of readiness", "error", err)
		}
	}
}

// notify sends a status message, such as READY=1, to the socket of a service manager, as sd_notify does. The socket
// name may start with @ (a Linux abstract socket); package net supports such names.
func notify(socket, state string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	// The result of Close is ignored, because the write below reports any failure.
	defer func() { _ = conn.Close() }()
	_, err = conn.Write([]byte(state))
	return err
}
