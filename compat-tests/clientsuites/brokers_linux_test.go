package clientsuites

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// latestRelease is the Kafka release that kbroker emulates by default.
const latestRelease = "4.4.0"

// brokers is a cluster of kbroker or of Apache Kafka. Node IDs start at 1.
type brokers interface {
	stop(node int) error
	start(node int) error
	log(node int) (string, error)
}

// installBrokers downloads what startBrokers needs.
func installBrokers(t *testing.T, release string) {
	if *onKafka {
		proc.NeedKafka(t)
		testkit.Check(t, kafkaCluster{release: release}.script("install"))
	}
}

// startBrokers starts a cluster of a Kafka release, which stops when the test ends. properties is each node's
// server.properties, in which @NODE@ stands for its ID.
func startBrokers(t *testing.T, release string, nodes int, properties string) brokers {
	if *onKafka {
		return startKafka(t, release, nodes, properties)
	}
	return startKbroker(t, release, nodes, properties)
}

type kbrokerCluster []*proc.Broker

func startKbroker(t *testing.T, release string, nodes int, properties string) kbrokerCluster {
	args := func(i int) []string {
		flags := []string{"--kafka-version", release}
		for line := range strings.SplitSeq(strings.TrimSpace(properties), "\n") { // --listen would override a file
			flags = append(flags, "--set", strings.ReplaceAll(line, "@NODE@", strconv.Itoa(i+1)))
		}
		return flags
	}
	if nodes == 1 {
		return kbrokerCluster{proc.Start(t, args(0)...)}
	}
	return proc.StartCluster(t, proc.ClusterConfig{Nodes: nodes, NodeArgs: args}).Nodes
}

func (c kbrokerCluster) stop(node int) error {
	if code := c[node-1].Stop(); code != 0 {
		return fmt.Errorf("broker %d exited with code %d", node, code)
	}
	return nil
}

func (c kbrokerCluster) start(node int) error { return c[node-1].Up() }

func (c kbrokerCluster) log(node int) (string, error) { return c[node-1].Output(), nil }

type kafkaCluster struct{ release, dir string }

// startKafka gives node N the controller port 809N.
func startKafka(t *testing.T, release string, nodes int, properties string) kafkaCluster {
	c := kafkaCluster{release, t.TempDir()}
	if release == latestRelease { // the older one has ZooKeeper
		properties = strings.Replace(properties, "\nlisteners=", "\nlisteners=CONTROLLER://127.0.0.1:809@NODE@,", 1)
	}
	testkit.WriteFile(t, c.dir+"/extra.properties", properties)
	t.Cleanup(func() { testkit.Check(t, c.script("stop", c.dir, "KILL")) })
	testkit.Check(t, c.script("start", c.dir, strconv.Itoa(nodes), "7091"))
	return c
}

func (c kafkaCluster) script(args ...string) error {
	cmd := exec.CommandContext(context.Background(), "../kafka.sh", args...)
	cmd.Env = append(os.Environ(), "KAFKA_ORACLE_BROKER="+c.release, "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("kafka.sh %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

func (c kafkaCluster) stop(node int) error {
	return c.script("node", c.dir, "stop", strconv.Itoa(node))
}

func (c kafkaCluster) start(node int) error {
	return c.script("node", c.dir, "start", strconv.Itoa(node))
}

func (c kafkaCluster) log(node int) (string, error) {
	log, err := os.ReadFile(fmt.Sprintf("%s/node%d.log", c.dir, node))
	return string(log), err
}
