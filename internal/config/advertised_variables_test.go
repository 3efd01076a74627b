package config

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestAdvertisedVariables_apply_only_to_a_routable_host_without_other_listener_settings(t *testing.T) {
	const host, port = "KAFKA_ADVERTISED_HOST_NAME=", "KAFKA_ADVERTISED_PORT="
	for name, c := range map[string]struct {
		variables  string
		advertised string
		published  int32
		warnings   int
	}{
		"an IP address is advertised":     {host + "192.0.2.7", "192.0.2.7:9092", 0, 0},
		"an IPv6 address is advertised":   {host + "2001:db8::7", "[2001:db8::7]:9092", 0, 0},
		"a qualified name gets the port":  {host + "kafka.example " + port + "29092", "kafka.example:29092", 29092, 0},
		"localhost keeps auto":            {host + "localhost", "auto", 0, 1},
		"a loopback address keeps auto":   {host + "127.0.0.1 " + port + "29092", "auto", 29092, 1},
		"a name without a dot keeps auto": {host + "kafka", "auto", 0, 1},
		"a wildcard address keeps auto":   {host + "0.0.0.0", "auto", 0, 1},
		"a placeholder keeps auto":        {host + "${HOST}.example", "auto", 0, 1},
		"an invalid port is skipped":      {host + "192.0.2.7 " + port + "70000", "192.0.2.7:9092", 0, 1},
		"port and host.name stay ignored": {"KAFKA_PORT=9093 KAFKA_HOST_NAME=192.0.2.7", "auto", 0, 2},
		"listeners take precedence":       {host + "192.0.2.7 KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092", "auto", 0, 1},
		"advertised.listeners takes precedence": {host + "192.0.2.7 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:9092",
			"a:9092", 0, 1},
		"a port that may be random keeps auto": {host + "192.0.2.7 IMAGE_PORT_MAY_BE_RANDOM=1", "auto", 0, 1},
		"a given port isn't random": {host + "192.0.2.7 IMAGE_PORT_MAY_BE_RANDOM=1 " + port + "9092",
			"192.0.2.7:9092", 9092, 0},
		"--advertise takes precedence": {host + "192.0.2.7 KBROKER_ADVERTISE=auto", "auto", 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := mustLoad(t, variables(append(strings.Fields(c.variables), "KBROKER_LISTEN="+imageListen)...))
			l := cfg.Listeners[0]
			expect.Equal(t, "the advertised address", l.advertised(), c.advertised)
			expect.Equal(t, "the published port", l.PublishedPort, c.published)
			expect.Equal(t, "the listen addresses", l.Addresses, []string{imageListen})
			expect.Equal(t, "the number of warnings", len(cfg.Warnings), c.warnings)
		})
	}

	t.Run("a broker on loopback keeps auto", func(t *testing.T) {
		expect.Equal(t, "the advertised address", mustLoad(t, variables(host+"192.0.2.7")).Listeners[0].advertised(), "auto")
	})
	t.Run("a properties file is read as in Kafka 4", func(t *testing.T) {
		g := serverProperties("advertised.host.name=192.0.2.7")
		g.args = []string{"--listen", imageListen}
		expect.Equal(t, "the advertised address", mustLoad(t, g).Listeners[0].advertised(), "auto")
	})
}
