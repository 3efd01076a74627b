package oldlogs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// client is a Kafka client with its driver.
type client struct {
	name string
	// install returns the command of the driver.
	install func(*testing.T) []string
	// sampled is set for the clients that run with -short.
	sampled bool
	// slowStart is set if one process of the driver hosts all sessions. Otherwise, each has its own.
	slowStart    bool
	consumesOnly bool
	// readsCommitted is set if read_committed is the default.
	readsCommitted bool
	// ignoresTransactions is set if the consumer delivers aborted records and markers, as it does on Kafka.
	ignoresTransactions bool

	command []string
	shared  *driver // if slowStart is set
}

var allClients = []client{
	{name: "franz-go", install: goDriver("franz-go"), sampled: true},
	{name: "kafka-go", install: goDriver("kafka-go"), sampled: true, ignoresTransactions: true},
	{name: "kcat", install: kcatDriver, sampled: true, consumesOnly: true, readsCommitted: true},
	{name: "Sarama", install: goDriver("sarama")},
	{name: "Java", install: javaDriver, slowStart: true},
	{name: "KafkaJS", install: nodeDriver, slowStart: true, readsCommitted: true},
	{name: "librdkafka", install: librdkafkaDriver, slowStart: true, readsCommitted: true},
	{name: "kafka-python", install: pythonDriver("kafka", proc.KafkaPython), slowStart: true},
	{name: "aiokafka", install: pythonDriver("aiokafka", proc.Aiokafka), slowStart: true},
}

// startClients returns the clients of this run.
func startClients(t *testing.T) (clients []*client) {
	for _, c := range allClients {
		selected := c.sampled || !testing.Short()
		if names := os.Getenv("KBROKER_CLIENTS"); names != "" {
			selected = slices.Contains(strings.Split(names, ","), c.name)
		}
		if !selected {
			continue
		}

		c.command = c.install(t)
		if c.slowStart {
			c.shared = startDriver(t, c.command)
		}
		clients = append(clients, &c)
	}
	if len(clients) == 0 {
		t.Fatal("KBROKER_CLIENTS names no known client")
	}
	return clients
}

func goDriver(name string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		// Go doesn't link a program again if it is up to date.
		program := testkit.Must(filepath.Abs("../../.cache/oldlogs/" + name))
		proc.Run(t, "go", "build", "-C", "godrivers", "-buildvcs=false", "-o", program, "./"+name)
		return []string{program}
	}
}

func kcatDriver(t *testing.T) []string {
	testkit.NeedPrograms(t, "kcat")
	return []string{"./kcat.sh"}
}

func javaDriver(t *testing.T) []string { return proc.JavaProgram(t, "../kafka.sh", "Driver.java") }

func nodeDriver(t *testing.T) []string {
	path := proc.NodePath(t, proc.KafkaJS, "kafkajs-snappy@1.1.0", "lz4js@0.2.0", "fzstd@0.1.1")
	return []string{"env", path, "node", "driver.mjs"}
}

func librdkafkaDriver(t *testing.T) []string {
	return []string{proc.Python(t), "driver.py", "confluent_kafka"}
}

func pythonDriver(module, requirement string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		path := proc.PythonPath(t, requirement, "cramjam==2.15.1", "lz4==4.4.5", "python-snappy==0.7.3", "zstandard==0.26.0")
		// env would take the interpreter for a variable, because its path has an equals sign.
		return []string{"env", path, "sh", "-c", `exec "$0" driver.py "$1"`, proc.Python(t), module}
	}
}
