package broker

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMembership_where_others_reach_this_broker(t *testing.T) {
	own := ownAddress(t.Context(), nil).String()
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

func TestMembership_where_clients_of_other_brokers_are_sent(t *testing.T) {
	cfg, err := config.New(config.Given{
		Own: map[string][]string{"http": {"off"}, "gossip": {"127.0.0.1:0"}, "internal": {"127.0.0.1:0"},
			"data-dir": {config.MemoryDataDir}},
		Kafka: map[string]string{
			"listeners":                      "PLAINTEXT://127.0.0.1:9092,OUT://:9192,ALL://0.0.0.0:9292",
			"advertised.listeners":           "OUT://broker.example:19192",
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,OUT:PLAINTEXT,ALL:PLAINTEXT",
		},
	})
	testkit.Check(t, err)
	b := &state{Broker: &Broker{cfg: cfg}, membership: &membership{host: "10.0.0.7"}}
	want := []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "127.0.0.1", Port: 9092},
		{Listener: "OUT", Host: "broker.example", Port: 19192}, {Listener: "ALL", Host: "10.0.0.7", Port: 9292}}
	if got := b.registeredEndpoints(); !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
}

func TestMembership_reports_which_listeners_clients_of_other_machines_can_t_reach(t *testing.T) {
	listener := func(name, address, advertised string) config.Listener {
		return config.Listener{Name: name, Addresses: []string{address}, AdvertisedHost: advertised}
	}
	listeners := []config.Listener{
		listener("DEFAULT", "localhost:9092", ""), listener("V6", "[::1]:9092", ""), listener("ALL", "0.0.0.0:9092", ""),
		listener("EMPTY", ":9092", ""),
		listener("TOLD", "127.0.0.1:9092", "kafka.example"), listener("OWN", "10.0.0.7:9092", ""),
	}
	for host, want := range map[string][]string{"10.0.0.7": {"DEFAULT", "V6"}, "broker-1": {"DEFAULT", "V6"},
		"127.0.0.1": nil, "localhost": nil} {
		if got := localListeners(listeners, host); !slices.Equal(got, want) {
			t.Errorf("reached at %s: %q, want %q", host, got, want)
		}
	}
}
