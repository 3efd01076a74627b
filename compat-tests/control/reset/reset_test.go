// Package reset resets the built broker while clients of other languages live on.
package reset

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const topics = "orders,payments,shared,words,copies"

// run runs a program with a broker of its own, and with a cluster of three brokers in its process.
func run(t *testing.T, command ...string) {
	t.Helper()
	t.Run("one broker", func(t *testing.T) {
		b := proc.Start(t, "--data-dir", "memory:", "--topic", topics)
		proc.RunUntilDone(t, append(command, b.Addr, "http://"+b.HTTP+"/v1")...)
	})
	t.Run("three brokers", func(t *testing.T) {
		b := proc.Start(t, "--data-dir", "memory:")
		spec := control.ClusterRequest{ID: "three", Brokers: 3}
		for name := range strings.SplitSeq(topics, ",") {
			spec.Topics = append(spec.Topics, control.NewTopic{Name: name})
		}
		c := makeCluster(t, "http://"+b.HTTP, spec)
		proc.RunUntilDone(t, append(command, c.Bootstrap, "http://"+b.HTTP+c.Control)...)
	})
}

func makeCluster(t *testing.T, server string, spec control.ClusterRequest) (made control.ClusterInfo) {
	t.Helper()
	status, answer := testkit.HTTP(t, http.MethodPost, server+"/v1/clusters", string(testkit.Must(json.Marshal(spec))))
	if err := json.Unmarshal([]byte(answer), &made); err != nil || status != http.StatusOK {
		t.Fatalf("creating a cluster: got HTTP %d %s, %v, want 200 and its description", status, answer, err)
	}
	return made
}

func TestReset_clients_of_librdkafka_go_on(t *testing.T) { run(t, proc.Python(t), "resets.py") }

func TestReset_clients_of_Java_go_on(t *testing.T) {
	run(t, "java", "-cp", proc.Classpath(t, "../../kafka.sh"), "Resets.java")
}
