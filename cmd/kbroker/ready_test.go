package main

import (
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// systemd returns a socket that plays the role of systemd's NOTIFY_SOCKET.
func systemd(t *testing.T) *net.UnixConn {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Skip(err) // no such sockets on this system
	}
	t.Cleanup(func() { _ = manager.Close() })
	t.Setenv("NOTIFY_SOCKET", socket)
	return manager
}

// heard returns the next notification.
func heard(manager *net.UnixConn) string {
	state := make([]byte, 100)
	n, _ := manager.Read(state)
	return string(state[:n])
}

// Readiness is announced once, with the text of --ready-text and through systemd.
func TestAnnounce_prints_and_notifies(t *testing.T) {
	manager := systemd(t)
	cfg, err := config.New(config.Given{Own: map[string][]string{"ready-text": {"Kafka Server started, at last"}}})
	testkit.Check(t, err)
	var out, log strings.Builder
	announceReady(cfg, &broker.Broker{}, slog.New(slog.NewTextHandler(&log, nil)), &out, &log)
	if out.String() != "Kafka Server started, at last\n" || log.Len() > 0 {
		t.Errorf("printed %q and logged %q, want the text of --ready-text and no log", out.String(), log.String())
	}
	expect.Equal(t, "the notification to systemd", heard(manager), "READY=1")
}

func TestSystemd_doesnt_wait_for_the_other_brokers_of_a_cluster(t *testing.T) {
	manager := systemd(t)
	defer notifySystemdAfter(slog.New(slog.DiscardHandler), 0)()
	expect.Equal(t, "the notification to systemd", heard(manager), "READY=1")
}
