package broker

import (
	"cmp"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMembership_where_others_reach_this_broker(t *testing.T) {
	testkit.NeedUDP(t)
	own := listen.OwnAddress(t.Context(), nil).String()
	for _, tc := range []struct {
		name                        string
		gossip, internal, advertise string
		wantGossip, wantInternal    string // without ports
	}{
		{"addresses of their own", "127.0.0.2:0", "127.0.0.1:0", "", "127.0.0.2", "127.0.0.1"},
		{"all interfaces", ":0", "0.0.0.0:0", "", own, own},
		{"an advertised address", ":0", "127.0.0.1:0", "127.0.0.9", "127.0.0.9", "127.0.0.9"},
		{"an advertised name", "127.0.0.1:0", "127.0.0.1:0", "localhost", "127.0.0.1", "localhost"},
		{"an internal port on loopback and gossip on all", ":0", "127.0.0.1:0", "", own, "127.0.0.1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testkit.NeedLoopback(t, cmp.Or(strings.TrimSuffix(tc.gossip, ":0"), "127.0.0.1"))
			d := &gossipDiscovery{cfg: &config.Cluster{Gossip: tc.gossip, Internal: tc.internal, Advertise: tc.advertise}}
			internal, err := d.bind(t.Context())
			testkit.Check(t, err)
			defer internal.Close()
			defer d.close()
			testkit.Check(t, d.findAddresses(t.Context()))
			if d.gossipAddress != netip.AddrPortFrom(netip.MustParseAddr(tc.wantGossip), uint16(d.sockets.Port())) {
				t.Errorf("gossip is told as %s", d.gossipAddress)
			}
			_, port, _ := net.SplitHostPort(internal.Addr().String())
			if d.internalAddress != net.JoinHostPort(tc.wantInternal, port) {
				t.Errorf("the internal port is told as %s", d.internalAddress)
			}
		})
	}
}
