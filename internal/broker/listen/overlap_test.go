package listen

import (
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Linux rejects these addresses by itself, so the tests also call checkOverlap, on which the other systems depend.

func TestAnAddressThatOverlapsAnotherProgramsIsInUse(t *testing.T) {
	for name, c := range map[string]struct{ network, theirs, ours string }{
		"loopback beside all IPv4 addresses":    {"tcp4", "0.0.0.0:0", "127.0.0.1"},
		"loopback beside both address families": {"tcp", ":0", "127.0.0.1"},
		"another address beside all addresses":  {"tcp", ":0", OwnAddress(t.Context(), nil).String()},
		"all IPv4 addresses beside loopback":    {"tcp4", "127.0.0.1:0", "0.0.0.0"},
	} {
		t.Run(name, func(t *testing.T) {
			other := testkit.Must(net.Listen(c.network, c.theirs))
			defer other.Close()
			ours, port := netip.MustParseAddr(c.ours), other.Addr().(*net.TCPAddr).Port

			if err := checkOverlap(ours, port, false); !addressInUse(err) {
				t.Errorf("checkOverlap returned %v, want an address in use", err)
			}
			if _, err := All(t.Context(), netip.AddrPortFrom(ours, uint16(port)).String()); !addressInUse(err) {
				t.Errorf("All returned %v, want an address in use", err)
			}
		})
	}
}

func TestASingleSocketThatOverlapsAnotherProgramsIsInUse(t *testing.T) {
	for name, c := range map[string]struct{ theirs, ours string }{
		"loopback beside all addresses":      {":0", "127.0.0.1"},
		"a host name beside all addresses":   {":0", "localhost"},
		"all IPv4 addresses beside loopback": {"127.0.0.1:0", "0.0.0.0"},
		"all addresses beside loopback":      {"127.0.0.1:0", ""},
	} {
		t.Run(name, func(t *testing.T) {
			other := testkit.Must(net.Listen("tcp", c.theirs))
			defer other.Close()
			ours := net.JoinHostPort(c.ours, strconv.Itoa(other.Addr().(*net.TCPAddr).Port))

			var checked error
			config := net.ListenConfig{Control: func(network, address string, socket syscall.RawConn) error {
				checked = checkOverlapBeforeBind(network, address, socket)
				return checked
			}}
			if _, err := config.Listen(t.Context(), "tcp", ours); !addressInUse(checked) {
				t.Errorf("the check returned %v and Listen %v, want an address in use from both", checked, err)
			}
			if _, err := TCP(t.Context(), ours); !addressInUse(err) {
				t.Errorf("TCP returned %v, want an address in use", err)
			}
		})
	}
}
