//go:build unix

package listen

import (
	"io"
	"net"
	"net/netip"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestConnectionsInTimeWaitDoNotPreventARestart(t *testing.T) {
	address := netip.MustParseAddrPort(testkit.FreeAddr(t))
	listener := testkit.Must(All(t.Context(), address.String()))[0]
	client := testkit.Must(net.Dial("tcp", address.String()))
	testkit.Must(listener.Accept()).Close() // the side that closes first keeps the connection in TIME_WAIT
	testkit.Must(io.ReadAll(client))
	client.Close()
	listener.Close()
	if _, err := bindSocket(address.Addr(), int(address.Port()), socketOptions{}); !addressInUse(err) {
		t.Fatalf("binding without SO_REUSEADDR returned %v, want an address in use", err)
	}

	testkit.Check(t, checkOverlap(address.Addr(), int(address.Port()), false))
	testkit.Must(All(t.Context(), address.String()))[0].Close()
	testkit.Check(t, checkOverlapBeforeBind("tcp4", address.String(), nil))
	testkit.Must(TCP(t.Context(), address.String())).Close()
}
