// Package modules lets Testcontainers for Go start kbroker's image in the place of Confluent's and Redpanda's.
package modules

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/exec"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
	"github.com/testcontainers/testcontainers-go/modules/redpanda"
	"github.com/testcontainers/testcontainers-go/network"
	"github.com/testcontainers/testcontainers-go/wait"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestMain runs the tests only with the settings of run.sh. Without them, the modules may look for their containers on
// another machine.
func TestMain(m *testing.M) {
	if os.Getenv("TESTCONTAINERS_HOST_OVERRIDE") == "" {
		fmt.Println("skipped: start these tests with run.sh")
		return
	}
	os.Exit(m.Run())
}

func TestKafka(t *testing.T) {
	for _, image := range []string{"confluentinc/confluent-local:7.5.0", "confluentinc/cp-kafka:8.1.0"} {
		t.Run(image, func(t *testing.T) {
			started := time.Now()
			c, err := kafka.Run(t.Context(), image, kafka.WithClusterID("test-cluster"))
			testcontainers.CleanupContainer(t, c)
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("started in %v", time.Since(started).Round(time.Millisecond))
			brokers, err := c.Brokers(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			run(t, c, "kafka-topics", "--bootstrap-server", "localhost:9092", "--create", "--topic", "orders",
				"--partitions", "3")
			exchange(t, brokers[0])
			stop(t, c)
		})
	}
}

func TestKafkaOnANetwork(t *testing.T) {
	if os.Getenv("WITHOUT_ENGINE") != "" {
		t.Skip("the second container needs an engine")
	}
	nw, err := network.New(t.Context())
	testcontainers.CleanupNetwork(t, nw)
	if err != nil {
		t.Fatal(err)
	}
	c, err := kafka.Run(t.Context(), "confluentinc/cp-kafka:8.1.0", network.WithNetwork([]string{"kafka"}, nw))
	testcontainers.CleanupContainer(t, c)
	if err != nil {
		t.Fatal(err)
	}
	brokers, err := c.Brokers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	run(t, c, "kafka-topics", "--bootstrap-server", "kafka:9092", "--create", "--topic", "orders")
	exchange(t, brokers[0])
	client, err := testcontainers.Run(t.Context(), "confluentinc/cp-kafka:8.1.0", network.WithNetwork(nil, nw),
		testcontainers.WithCmd("kafka-console-consumer", "--bootstrap-server", "kafka:9092", "--topic", "orders",
			"--from-beginning", "--max-messages", "1"), testcontainers.WithWaitStrategy(wait.ForExit()))
	testcontainers.CleanupContainer(t, client)
	if err != nil {
		t.Fatal(err)
	}
	logs, err := client.Logs(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if out, err := io.ReadAll(logs); err != nil || !strings.Contains(string(out), "from the host") {
		t.Fatalf("the second container read %q (%v)", out, err)
	}
}

func TestRedpanda(t *testing.T) {
	started := time.Now()
	c, err := redpanda.Run(t.Context(), "redpandadata/redpanda:v24.1.2", redpanda.WithAutoCreateTopics())
	testcontainers.CleanupContainer(t, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("started in %v", time.Since(started).Round(time.Millisecond))
	broker, err := c.KafkaSeedBroker(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	run(t, c, "rpk", "topic", "create", "orders", "-p", "3")
	exchange(t, broker)
	stop(t, c)
}

// run executes a command in the container, as people do who have no admin client.
func run(t *testing.T, c testcontainers.Container, command ...string) {
	t.Helper()
	code, out, err := c.Exec(t.Context(), command, exec.Multiplexed())
	if err != nil {
		t.Fatal(err)
	}
	if text, _ := io.ReadAll(out); code != 0 {
		t.Fatalf("%v ended with %d: %s", command, code, text)
	}
}

// exchange writes a record to the topic orders, which exists, reads it as a group, and commits.
func exchange(t *testing.T, broker string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	record := &kgo.Record{Topic: "orders", Value: []byte("from the host")}
	if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
		t.Fatal(err)
	}
	fetches := client.PollFetches(ctx)
	records, err := fetches.Records(), fetches.Err()
	if err != nil || len(records) != 1 || string(records[0].Value) != "from the host" {
		t.Fatalf("read %v (%v)", records, err)
	}
	if err := client.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}
	committed, err := kadm.NewClient(client).FetchOffsets(ctx, "billing")
	if err != nil || len(committed.Offsets()["orders"]) != 1 {
		t.Fatalf("committed %v (%v)", committed, err)
	}
}

// stop ends the container with a signal that its broker answers. Docker kills one that doesn't after ten seconds.
func stop(t *testing.T, c testcontainers.Container) {
	t.Helper()
	started := time.Now()
	if err := c.Stop(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	t.Logf("stopped in %v", time.Since(started).Round(time.Millisecond))
	if state, err := c.State(t.Context()); err != nil || state.ExitCode == 137 {
		t.Fatalf("killed: %+v (%v)", state, err)
	}
}
