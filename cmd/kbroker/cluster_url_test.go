package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestClusterURL_accepts_another_broker_of_the_configured_brokers_cluster(t *testing.T) {
	type node = httpapi.NodeStatus
	for name, c := range map[string]struct {
		properties      string
		storedClusterID string
		edit            func(second *node)
		rejected        bool
	}{
		"the same port":         {},
		"the same node ID":      {properties: "broker.id=2"},
		"a generated node ID":   {properties: "broker.id=-1"},
		"the same cluster ID":   {storedClusterID: "own"},
		"a broker that is full": {edit: func(n *node) { n.State = httpapi.NodeFull }},
		"an advertised port": {properties: "advertised.listeners=PLAINTEXT://localhost:29092",
			edit: func(n *node) { n.Endpoints = []string{"PLAINTEXT://localhost:29092"} }},

		"another port":       {edit: func(n *node) { n.Endpoints = []string{"PLAINTEXT://localhost:9292"} }, rejected: true},
		"another node ID":    {properties: "broker.id=1", rejected: true},
		"another cluster ID": {storedClusterID: "other", rejected: true},
		"another machine":    {edit: func(n *node) { n.Internal = "203.0.113.7:40002" }, rejected: true},
		"a fenced broker":    {edit: func(n *node) { n.State = httpapi.NodeFenced }, rejected: true},
		"a missing broker":   {edit: func(n *node) { n.State = httpapi.NodeMissing }, rejected: true},
	} {
		t.Run(name, func(t *testing.T) {
			first := node{ID: 1, Endpoints: []string{"PLAINTEXT://localhost:9092"}, Internal: "127.0.0.1:40001"}
			second := node{ID: 2, Endpoints: []string{"PLAINTEXT://localhost:9192"}, Internal: "127.0.0.1:40002"}
			if c.edit != nil {
				c.edit(&second)
			}
			responses := map[string]any{
				"/status":  httpapi.BrokerStatus{Listeners: first.Endpoints},
				"/cluster": httpapi.ClusterStatus{ClusterID: "own", Node: 1, Nodes: []node{first, second}},
			}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = w.Write(testkit.Must(json.Marshal(responses[r.URL.Path])))
			}))
			defer server.Close()

			dir, file := t.TempDir(), filepath.Join(t.TempDir(), "server.properties")
			if c.storedClusterID != "" {
				testkit.WriteFile(t, filepath.Join(dir, "meta.properties"), "version=1\nnode.id=2\ncluster.id="+c.storedClusterID)
			}
			testkit.WriteFile(t, file, strings.Join([]string{"listeners=PLAINTEXT://localhost:9192",
				"zookeeper.connect=localhost:2181", "log.dirs=" + filepath.ToSlash(dir), c.properties}, "\n"))
			cfg := execute(t, nil, "--config", file).ran
			cfg.HTTP = server.Listener.Addr().String()

			const rejection = "is not the one in this configuration"
			_, err := configuredTarget(cfg).brokerPort(t.Context())
			expect.ErrorContains(t, "a command for one broker", err, rejection)

			port, err := configuredTarget(cfg).clusterPort(t.Context())
			if c.rejected {
				expect.ErrorContains(t, "a command for the cluster", err, rejection)
				return
			}
			testkit.Check(t, err)
			expect.Equal(t, "URL", port.URL, server.URL)
		})
	}
}
