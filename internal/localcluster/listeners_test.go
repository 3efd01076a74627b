package localcluster

import (
	"net"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestCluster_listens_on_both_addresses_of_localhost_also_after_a_restart(t *testing.T) {
	testkit.NeedLoopback(t, "::1")
	address := testkit.FreeAddr(t)
	_, port, _ := net.SplitHostPort(address)
	c := testkit.Must(Start(t.Context(), Spec{Flags: map[string][]string{"listen": {"localhost:" + port}}}))
	defer c.Close()

	for range 2 {
		for _, ip := range []string{"127.0.0.1", "::1"} {
			testkit.Dial(t, net.JoinHostPort(ip, port))
		}
		testkit.Check(t, c.Kill(1))
		testkit.Check(t, c.Start(t.Context(), 1))
	}
}
