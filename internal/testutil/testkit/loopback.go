package testkit

import (
	"net"
	"testing"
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
