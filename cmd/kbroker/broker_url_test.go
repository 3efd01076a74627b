package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestBrokerURL_rejects_only_a_broker_with_other_Kafka_ports(t *testing.T) {
	const second = "listeners=PLAINTEXT://localhost:9192\n"
	first := []string{"PLAINTEXT://localhost:9092"}
	for name, c := range map[string]struct {
		properties           string
		flags, running       []string
		asArgument, rejected bool
	}{
		"another broker": {properties: second, running: first, rejected: true},
		"another broker with ZooKeeper": {properties: second + "zookeeper.connect=localhost:2181",
			flags:   []string{"--profile", "production"},
			running: first, rejected: true},
		"the same port on another host": {properties: second, running: []string{"PLAINTEXT://[::]:9192"}},
		"an additional listener":        {properties: second, running: []string{first[0], "OTHER://:9192"}},
		"any free port":                 {properties: "listeners=PLAINTEXT://localhost:0", running: first},
		"unknown listeners":             {properties: second},
		"no fallback":                   {properties: "num.partitions=2", running: []string{"PLAINTEXT://:9192"}},
		"an address as the argument":    {properties: second, running: first, asArgument: true},
		"an address in --http": {properties: second + "zookeeper.connect=localhost:2181", running: first,
			flags: []string{"--http", "127.0.0.1:9644"}},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_, _ = w.Write(testkit.Must(json.Marshal(httpapi.BrokerStatus{Listeners: c.running})))
			}))
			defer server.Close()
			file := filepath.Join(t.TempDir(), "server.properties")
			testkit.Check(t, os.WriteFile(file, []byte(c.properties), 0o600))
			cfg := execute(t, nil, append([]string{"--config", file}, c.flags...)...).ran
			cfg.HTTP = server.Listener.Addr().String()
			queried := configuredTarget(cfg)
			if c.asArgument {
				queried.flags.HTTP = cfg.HTTP
			}

			port, err := queried.brokerPort(t.Context())
			if c.rejected {
				expect.ErrorContains(t, "brokerPort", err, "--http")
				return
			}
			testkit.Check(t, err)
			expect.Equal(t, "URL", port.URL, server.URL)
		})
	}
}
