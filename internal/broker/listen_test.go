package broker

import (
	"net"
	"net/netip"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A name with addresses of both families is bound at all of them, with the same port. Addresses of other machines are
// omitted.
func TestBindEach_all_addresses_of_this_machine(t *testing.T) {
	v4, v6 := netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback()
	elsewhere := netip.MustParseAddr("192.0.2.1") // belongs to no machine (RFC 5737)
	want := []netip.Addr{v4}
	if s, err := bind(v6, 0); err == nil {
		s.close()
		want = append(want, v6)
	}
	sockets, err := bindEach([]netip.Addr{v4, elsewhere, v6}, 0)
	if err != nil || len(sockets) != len(want) {
		t.Fatalf("%d sockets, %v, want %v", len(sockets), err, want)
	}
	port := sockets[0].port()
	for i, s := range sockets {
		l, err := s.listen()
		testkit.Check(t, err)
		defer l.Close()
		if got := l.Addr().(*net.TCPAddr).AddrPort(); got != netip.AddrPortFrom(want[i], uint16(port)) {
			t.Errorf("listens on %v, want %v and port %d", got, want[i], port)
		}
	}
	if _, err := bindEach([]netip.Addr{v4, v6}, port); !addressInUse(err) {
		t.Errorf("bound twice: %v", err)
	}
	if _, err := bindEach([]netip.Addr{elsewhere}, 0); err == nil || addressInUse(err) {
		t.Errorf("another machine's address alone gives %v", err)
	}
}

func TestListenAll_localhost_is_both_families(t *testing.T) {
	listeners, err := listenAll(t.Context(), "localhost:0")
	testkit.Check(t, err)
	port := listeners[0].Addr().(*net.TCPAddr).Port
	for _, l := range listeners {
		defer l.Close()
		if a := l.Addr().(*net.TCPAddr); !a.IP.IsLoopback() || a.Port != port {
			t.Errorf("listens on %v", a)
		}
	}
	if _, err := listenAll(t.Context(), listeners[0].Addr().String()); !addressInUse(err) {
		t.Errorf("listened on it twice: %v", err)
	}
}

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
