package listen

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
)

func tcp(s string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(s)) }

func TestEndpoints_auto_is_the_address_at_which_the_client_came_in(t *testing.T) {
	cfg := configtest.New(t, nil)
	cfg.Listeners[0].Addresses = []string{"0.0.0.0:9092"}
	e := NewEndpoints(cfg, nil)
	e.container = func() containerNetwork {
		return containerNetwork{gateways: map[netip.Addr]bool{netip.MustParseAddr("172.17.0.1"): true,
			netip.MustParseAddr("fe80::42:0:0:1"): true}}
	}
	tests := []struct {
		name, local, remote, host string
		port                      int32
	}{
		{"loopback", "127.0.0.1:9092", "127.0.0.1:50000", "127.0.0.1", 9092},
		{"loopback, IPv6", "[::1]:9092", "[::1]:50000", "localhost", 9092},
		{"another machine", "192.168.1.5:9093", "192.168.1.77:50000", "192.168.1.5", 9093},
		{"another container", "172.17.0.2:9092", "172.17.0.3:50000", "172.17.0.2", 9092},
		{"the host, through a published port", "172.17.0.2:9092", "172.17.0.1:50000", "localhost", 9092},
		{"the same with a socket for both families", "[::ffff:172.17.0.2]:9092", "[::ffff:172.17.0.1]:50000", "localhost",
			9092},
		{"the same over IPv6", "[fe80::42:0:0:2%eth0]:9092", "[fe80::42:0:0:1%eth0]:50000", "localhost", 9092},
		{"IPv4 on a socket for both families", "[::ffff:10.0.0.5]:9092", "[::ffff:10.0.0.9]:50000", "10.0.0.5", 9092},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			host, port, ok := e.auto("PLAINTEXT", tcp(tt.local), tcp(tt.remote))
			if host != tt.host || port != tt.port || !ok {
				t.Errorf("told %s:%d, %v, want %s:%d", host, port, ok, tt.host, tt.port)
			}
		})
	}
}

func TestEndpoints_only_clients_of_the_published_port_get_its_number(t *testing.T) {
	cfg := configtest.New(t, nil)
	cfg.Listeners[0].PublishedPort = 29092
	e := NewEndpoints(cfg, nil)
	e.container = func() containerNetwork {
		return containerNetwork{gateways: map[netip.Addr]bool{netip.MustParseAddr("172.17.0.1"): true}}
	}
	for remote, want := range map[string]hostPort{"172.17.0.1:50000": {"localhost", 29092},
		"172.17.0.3:50000": {"172.17.0.2", 9092}} {
		if host, port, _ := e.auto("PLAINTEXT", tcp("172.17.0.2:9092"), tcp(remote)); (hostPort{host, port}) != want {
			t.Errorf("the address for a client at %s: got %s:%d, want %v", remote, host, port, want)
		}
	}
}

func TestEndpoints_only_outside_clients_of_a_standalone_broker_get_the_published_host(t *testing.T) {
	for name, c := range map[string]struct {
		local, remote, want string
		cluster             *config.Cluster
	}{
		"another container":        {"172.17.0.2", "172.17.0.3", "172.17.0.2", nil},
		"the container itself":     {"172.17.0.2", "172.17.0.2", "localhost", nil},
		"loopback":                 {"127.0.0.1", "127.0.0.1", "127.0.0.1", nil},
		"the gateway":              {"172.17.0.2", "172.17.0.1", "kafka.example", nil},
		"another machine":          {"172.17.0.2", "192.0.2.9", "kafka.example", nil},
		"the gateway of a cluster": {"172.17.0.2", "172.17.0.1", "localhost", new(config.Cluster)},
	} {
		e := NewEndpoints(&config.Config{Cluster: c.cluster,
			Listeners: []config.Listener{{Name: "PLAINTEXT", PublishedHost: "kafka.example"}}}, nil)
		e.container = func() containerNetwork {
			return containerNetwork{isolated: true, gateways: map[netip.Addr]bool{netip.MustParseAddr("172.17.0.1"): true},
				network: func(netip.Addr) netip.Prefix { return netip.MustParsePrefix("172.17.0.0/16") }}
		}
		host, port, _ := e.auto("PLAINTEXT", tcp(c.local+":9092"), tcp(c.remote+":50000"))
		if host != c.want || port != 9092 {
			t.Errorf("the address for %s: got %s:%d, want %s:9092", name, host, port, c.want)
		}
	}
}

func TestEndpoints_what_is_set_at_run_time_wins_over_the_configuration_and_that_over_auto(t *testing.T) {
	cfg := configtest.New(t, map[string]string{
		"kafka:listeners":                      "A://127.0.0.1:0,B://127.0.0.1:0",
		"kafka:listener.security.protocol.map": "A:PLAINTEXT,B:PLAINTEXT",
		"kafka:inter.broker.listener.name":     "A", "kafka:advertised.listeners": "A://kafka.example.com:9092",
	})
	e := NewEndpoints(cfg, nil)
	told := func(listener, want string) {
		t.Helper()
		if got := e.Advertised(listener); got != want {
			t.Errorf("%s's clients are told %q, want %q", listener, got, want)
		}
	}
	told("A", "kafka.example.com:9092")
	told("B", "auto")
	e.SetAdvertised("A", "::1", 1)
	e.SetAdvertised("B", "b", 2)
	told("A", "[::1]:1")
	told("B", "b:2")
	e.SetAdvertised("A", "", 0)
	e.SetAdvertised("B", "", 0)
	told("A", "kafka.example.com:9092")
	told("B", "auto")
	if got := e.Listeners(); len(got) != 2 || got[0] != "A" || got[1] != "B" {
		t.Errorf("listeners %v", got)
	}
}

func TestEndpoints_localhost_is_advertised_only_if_both_of_its_addresses_reach_the_listener(t *testing.T) {
	for addresses, want := range map[string]string{
		"[::1]:9092":                "::1",
		"[::1]:0":                   "::1",
		"ip6-localhost:9092":        "::1",
		"[::1]:9092 127.0.0.1:9093": "::1",
		"[::1]:9092 127.0.0.1:9092": "localhost",
		"localhost:0":               "localhost",
		"0.0.0.0:9092":              "localhost",
		"[::]:9092":                 "localhost",
		":9092":                     "localhost",
	} {
		e := NewEndpoints(&config.Config{Listeners: []config.Listener{
			{Name: "PLAINTEXT", Addresses: strings.Fields(addresses)},
			{Name: "OTHER", Addresses: []string{"127.0.0.1:9092"}},
		}}, nil)
		if got, _, _ := e.auto("PLAINTEXT", tcp("[::1]:9092"), tcp("[::1]:50000")); got != want {
			t.Errorf("listening at %s: a client at ::1 gets %s, want %s", addresses, got, want)
		}
	}
}
