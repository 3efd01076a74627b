package broker

import (
	"net"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestListen_localhost_is_both_families_with_one_port(t *testing.T) {
	b, _ := started(t, map[string]string{"listen": "localhost:0"})
	addrs := b.Addrs()
	v4, port, _ := net.SplitHostPort(addrs[0])
	if v4 != "127.0.0.1" {
		t.Errorf("addresses %v", addrs)
	}
	probe, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "[::1]:0")
	if err != nil {
		t.Skip("this machine has no IPv6 loopback")
	}
	probe.Close()
	if len(addrs) != 2 || addrs[1] != "[::1]:"+port {
		t.Fatalf("addresses %v", addrs)
	}
	for _, a := range addrs {
		if refused(t, a) {
			t.Errorf("no answer on %s", a)
		}
	}
}

func TestListen_the_IPv4_wildcard_takes_both_families(t *testing.T) {
	probe, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "[::1]:0")
	if err != nil {
		t.Skip("this machine has no IPv6 loopback")
	}
	probe.Close()
	b, _ := started(t, map[string]string{"listen": "0.0.0.0:0"})
	_, port, _ := net.SplitHostPort(b.Addrs()[0])
	for _, host := range []string{"127.0.0.1", "::1"} {
		if refused(t, net.JoinHostPort(host, port)) {
			t.Errorf("no answer on %s", host)
		}
	}
	testkit.Check(t, b.Stop())
	both, _ := started(t, map[string]string{"listen": "0.0.0.0:" + port + " [::1]:" + port})
	if got := both.Addrs(); len(got) != 2 || got[1] != "[::1]:"+port {
		t.Errorf("beside an IPv6 address with the same port, it listens on %v", got)
	}
}
