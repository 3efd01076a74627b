package config

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestPlaintextAddresses_prefers_what_containers_reach_and_omits_secured_listeners(t *testing.T) {
	c := mustLoad(t, variables("KAFKA_ADVERTISED_LISTENERS=OUT://localhost:29092,SAFE://kafka:9093,IN://kafka:9092",
		"KAFKA_LISTENERS=OUT://:9094,SAFE://:9093,IN://:9092",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=OUT:PLAINTEXT,SAFE:SASL_PLAINTEXT,IN:PLAINTEXT"))
	expect.Equal(t, "the addresses", c.PlaintextAddresses("192.0.2.7"),
		[]string{"kafka:9092", "192.0.2.7:9094", "192.0.2.7:9092", "localhost:29092"})
}

func TestUsesZooKeeper_compares_servers_and_chroot(t *testing.T) {
	for _, c := range []struct {
		own, given string
		want       bool
	}{
		{"a:2181,b:2181/shop", "b/shop", true},
		{"a:2181/shop", "a:2181", false},
		{"a:2181", "a:2182", false},
		{"a:2181", "localhost:2181", false},
		{"", "127.0.0.1:2181", true},
		{"", "a:2181", false},
	} {
		got := withZooKeeper(t, c.own).UsesZooKeeper(testkit.Must(ParseZooKeeper(c.given)))
		expect.Equal(t, "whether a broker with "+c.own+" uses "+c.given, got, c.want)
	}
}
