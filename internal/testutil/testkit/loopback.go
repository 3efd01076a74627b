package testkit

import (
	"net"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/freeport"
)

// NeedLoopback skips the test unless a socket can be bound to a loopback address. macOS has only 127.0.0.1, unless
// others are added with ifconfig.
func NeedLoopback(t testing.TB, ip string) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		t.Skipf("this machine doesn't have the address %s: %v", ip, err)
	}
	Check(t, l.Close())
}

// NeedUDP skips the test on a system without UDP, which gossip needs.
func NeedUDP(t testing.TB) {
	t.Helper()
	socket, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	if freeport.NoUDP(err) {
		t.Skipf("this system has no UDP: %v", err)
	}
	Check(t, err)
	Check(t, socket.Close())
}
