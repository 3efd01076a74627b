package listen

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestAddresses_where_clients_of_other_brokers_are_sent(t *testing.T) {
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
	want := []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "127.0.0.1", Port: 9092},
		{Listener: "OUT", Host: "broker.example", Port: 19192}, {Listener: "ALL", Host: "10.0.0.7", Port: 9292}}
	got := RegisteredEndpoints(cfg.Listeners, "10.0.0.7", Reserved(nil).Port)
	expect.Equal(t, "registered endpoints", got, want)
}

func TestAddresses_reports_which_listeners_clients_of_other_machines_can_t_reach(t *testing.T) {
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
		if got := LocalListeners(listeners, host); !slices.Equal(got, want) {
			t.Errorf("reached at %s: %q, want %q", host, got, want)
		}
	}
}
