package listen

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
	listeners, err := All(t.Context(), "localhost:0")
	testkit.Check(t, err)
	port := listeners[0].Addr().(*net.TCPAddr).Port
	for _, l := range listeners {
		defer l.Close()
		if a := l.Addr().(*net.TCPAddr); !a.IP.IsLoopback() || a.Port != port {
			t.Errorf("listens on %v", a)
		}
	}
	if _, err := All(t.Context(), listeners[0].Addr().String()); !addressInUse(err) {
		t.Errorf("listened on it twice: %v", err)
	}
}
