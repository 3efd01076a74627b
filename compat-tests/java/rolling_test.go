package java

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// verifiable is one of Kafka's verifiable clients, in a JVM of its own, which prints an event as JSON a line.
type verifiable struct {
	cmd  *exec.Cmd
	done chan struct{}

	mu     sync.Mutex
	events []event
	other  []string // lines that are no events
}

// event has the fields that these tests need.
type event struct {
	Name      string `json:"name"`
	Value     string `json:"value"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Exception string `json:"exception"`
	Message   string `json:"message"`
}

func startVerifiable(t *testing.T, j *jvm, name string, args ...string) *verifiable {
	t.Helper()
	v := &verifiable{done: make(chan struct{})}
	v.cmd = exec.CommandContext(t.Context(), "java", append(append(slices.Clone(j.java), j.tools.mains[name]), args...)...)
	out, err := v.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := v.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(v.done)
		lines := bufio.NewScanner(out)
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			var e event
			err := json.Unmarshal(lines.Bytes(), &e)
			v.mu.Lock()
			if err != nil {
				v.other = append(v.other, lines.Text())
			} else {
				v.events = append(v.events, e)
			}
			v.mu.Unlock()
		}
		_ = v.cmd.Wait() // how it ended doesn't matter: its events tell
	}()
	t.Cleanup(func() {
		_ = v.cmd.Process.Kill()
		<-v.done
		if t.Failed() {
			t.Logf("%s printed %q", name, v.other)
		}
	})
	return v
}

// named returns the events with a name so far.
func (v *verifiable) named(name string) (all []event) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, e := range v.events {
		if e.Name == name {
			all = append(all, e)
		}
	}
	return all
}

// TestCluster_REPL_09_IDEM_10_verifiable_clients_through_rolling_restarts restarts each broker, first after a clean
// stop, then after a kill. Every record that kafka-verifiable-producer was told about must be in the topic once, at the
// offset that it was told, and kafka-verifiable-consumer must see all of them.
func TestCluster_REPL_09_IDEM_10_verifiable_clients_through_rolling_restarts(t *testing.T) {
	t.Parallel()
	c := startClusterTools(t, "kafka-topics", "kafka-verifiable-producer", "kafka-verifiable-consumer")
	c.tool(t, "kafka-topics", "--create", "--topic", "v", "--partitions", "3", "--replication-factor", "3", "--config",
		"min.insync.replicas=2")
	config := filepath.Join(c.dir, "producer.properties")
	if err := os.WriteFile(config, []byte("retries=2147483647\nenable.idempotence=true\nlinger.ms=0\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	consumer := startVerifiable(t, c.jvm, "kafka-verifiable-consumer", "--bootstrap-server", c.Addrs(), "--topic", "v",
		"--group-id", "g", "--session-timeout", "6000", "--verbose")
	producer := startVerifiable(t, c.jvm, "kafka-verifiable-producer", "--bootstrap-server", c.Addrs(), "--topic", "v",
		"--throughput", "500", "--acks", "-1", "--producer.config", config)
	const first = 100
	testkit.Await(t, clusterPatience, "the producer begins", func() bool {
		return len(producer.named("producer_send_success")) >= first
	})
	testkit.Await(t, clusterPatience, "the consumer begins", func() bool {
		return len(consumer.named("record_data")) >= first
	})
	for _, kill := range []bool{false, true} {
		for i, b := range c.Nodes {
			before := len(producer.named("producer_send_success"))
			if kill {
				b.Kill()
			} else if code := b.Stop(); code != 0 {
				t.Errorf("node %d: exit code %d", i+1, code)
			}
			testkit.Await(t, clusterPatience, "records are acknowledged while a broker is gone",
				func() bool { return len(producer.named("producer_send_success")) > before+first })
			b.Restart(t)
			if err := c.AwaitWell(t.Context(), clusterPatience); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := producer.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	<-producer.done

	if failed := producer.named("producer_send_error"); len(failed) > 0 {
		t.Errorf("the producer was told of %d errors, the first is %s %s", len(failed), failed[0].Exception,
			failed[0].Message)
	}
	type place struct {
		partition int32
		offset    int64
	}
	acked := producer.named("producer_send_success")
	testkit.Await(t, clusterPatience, "the consumer sees all", func() bool {
		seen := map[string]bool{}
		for _, e := range consumer.named("record_data") {
			seen[e.Value] = true
		}
		for _, e := range acked {
			if !seen[e.Value] {
				return false
			}
		}
		return true
	})
	at := map[string]place{}
	for _, e := range consumer.named("record_data") {
		p := place{e.Partition, e.Offset}
		if old, ok := at[e.Value]; ok && old != p { // the same place twice is a consumer that read on from its last commit
			t.Errorf("%s stands at %v and at %v", e.Value, old, p)
		}
		at[e.Value] = p
	}
	for _, e := range acked {
		if p := (place{e.Partition, e.Offset}); at[e.Value] != p {
			t.Errorf("%s was acknowledged at %v and stands at %v", e.Value, p, at[e.Value])
		}
	}
	t.Logf("%d records were acknowledged", len(acked))
}
