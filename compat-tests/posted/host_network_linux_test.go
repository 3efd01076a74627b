package posted

import (
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestHostNetwork(t *testing.T) {
	e := sharedEngine(t)
	// secondOf starts a broker with the defaults, and creates a second container in the same network.
	secondOf := func(t *testing.T, variables ...string) (first, second *container) {
		first, second = e.createWith(t), e.createWith(t, append(variables, "KAFKA_NODE_ID=2",
			"KAFKA_LISTENERS=PLAINTEXT://:19092,CONTROLLER://:19093", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER")...)
		second.jobs = first.jobs
		e.startBroker(t, first)
		return first, second
	}

	t.Run("the second broker takes a free HTTP port, and its commands use that", func(t *testing.T) {
		t.Parallel()
		first, second := secondOf(t)
		e.startBroker(t, second)
		second.logs(t, "the default HTTP port is in use")
		second.succeeds(t, "kbroker healthcheck && /usr/bin/kbroker status", "broker 2")
		second.succeeds(t, "rpk cluster config set default_topic_partitions 7 && "+
			"kbroker topic create orders -b localhost:19092", "7 partitions")
		first.succeeds(t, "kbroker healthcheck && kbroker status", "broker 1")
	})

	t.Run("a second broker that waits for its cluster is unhealthy", func(t *testing.T) {
		t.Parallel()
		_, second := secondOf(t, "KAFKA_CONTROLLER_QUORUM_VOTERS=2@localhost:19093,3@localhost:29093,4@localhost:39093")
		second.start(t, slices.Concat(e.entrypoint, e.command))
		testkit.Await(t, patience, "the warning about the port", func() bool {
			return strings.Contains(second.output.String(), "the default HTTP port is in use")
		})
		second.fails(t, "kbroker healthcheck --timeout 1m", "HTTP status 503")
		second.fails(t, "rpk cluster health", "Healthy: false")
	})

	t.Run("a second broker that runs its init scripts is unhealthy", func(t *testing.T) {
		t.Parallel()
		_, second := secondOf(t)
		testkit.Check(t, writeFile(second.root+"/docker-entrypoint-initdb.d/wait.sh",
			[]byte("echo waiting; until [ -e /tmp/go ]; do sleep 0.05; done")))
		second.start(t, slices.Concat(e.entrypoint, e.command))
		testkit.Await(t, patience, "the init script", func() bool { return second.output.String() != "" })
		second.fails(t, "kbroker healthcheck", "has not opened its HTTP port")
		second.succeeds(t, ": >/tmp/go; kbroker healthcheck --wait 2m && kbroker status", "broker 2")
	})

	t.Run("a port that the user has chosen doesn't fall back", func(t *testing.T) {
		t.Parallel()
		_, second := secondOf(t, "KBROKER_HTTP=127.0.0.1:9644")
		second.start(t, slices.Concat(e.entrypoint, e.command))
		if last := second.await(t); !strings.Contains(last, "9644") {
			t.Errorf("the last line: got %q, want an error about port 9644", last)
		}
	})

	t.Run("a failed second start in one container leaves it healthy", func(t *testing.T) {
		t.Parallel()
		c := e.createWith(t)
		e.startBroker(t, c)
		c.fails(t, "kafka-server-start", "9092")
		c.succeeds(t, "kbroker healthcheck", "")
	})
}

func TestSecondSingleNodeOfAMachine(t *testing.T) {
	e := sharedEngine(t)
	first := e.createWith(t)
	e.startBroker(t, first)

	for _, quorum := range []string{"voters=2@localhost:19093", "bootstrap.servers=localhost:19093"} {
		second := e.createWith(t)
		second.jobs = first.jobs
		second.env = nil // it runs without the image's defaults and scripts
		testkit.WriteFile(t, second.root+"/server.properties", "node.id=2\nprocess.roles=broker,controller\n"+
			"listeners=PLAINTEXT://:19092,CONTROLLER://:19093\ncontroller.listener.names=CONTROLLER\n"+
			"log.dirs=/tmp/second\ncontroller.quorum."+quorum)
		const start, inUse = "kbroker --config /server.properties", "127.0.0.1:9644 is in use"
		second.fails(t, start+" --profile production", inUse)
		second.fails(t, start+" --http 127.0.0.1:9644", inUse)
		second.fails(t, "kbroker --listen localhost:19092", inUse)

		second.start(t, strings.Fields(start))
		if last := second.await(t); last != "" {
			t.Fatalf("the second broker isn't ready: %s", last)
		}
		warning := regexp.MustCompile(`WARN.*status.*healthcheck.* http=(127\.0\.0\.1:\d+)`)
		found := warning.FindStringSubmatch(second.output.String())
		if found == nil {
			t.Fatalf("the log has no line that matches %s", warning)
		}
		second.succeeds(t, "kbroker healthcheck --http "+found[1]+" && kbroker status --http "+found[1], "broker 2")
		for _, command := range []string{"backup /tmp/backup", "status", "healthcheck", "cluster status"} {
			second.fails(t, "kbroker "+command+" --config /server.properties", "is not the one in this configuration")
		}
		second.succeeds(t, "kbroker status --config /server.properties --http "+found[1], "broker 2")
		second.stop(t, syscall.SIGTERM)
	}
}

// Port 7946 is where the only voter gossips if it is also a broker, but any other cluster of the machine may have it.
func TestOnlyVoterOnLoopback(t *testing.T) {
	e := sharedEngine(t)
	// start runs a node in the network of the first one, without the image's defaults and scripts.
	start := func(t *testing.T, first *container, properties, flags string) *container {
		c := e.createWith(t)
		if first != nil {
			c.jobs = first.jobs
		}
		c.env = nil
		testkit.WriteFile(t, c.root+"/server.properties", "log.dirs=/tmp/data\n"+properties)
		c.start(t, strings.Fields("kbroker --config /server.properties --cluster-key the-key-of-this-test "+flags))
		return c
	}
	awaitReady := func(t *testing.T, c *container) {
		if last := c.await(t); last != "" {
			t.Fatalf("the broker isn't ready: %s", last)
		}
	}
	const quorum = "controller.quorum.voters=1@localhost:19093\ncontroller.listener.names=CONTROLLER\n"
	const broker = quorum + "node.id=2\nprocess.roles=broker\nlisteners=PLAINTEXT://localhost:29092"

	t.Run("a broker waits for its controller, and leaves another cluster alone", func(t *testing.T) {
		t.Parallel()
		other := start(t, nil, "node.id=7", "--bootstrap-expect 1")
		awaitReady(t, other)
		second := start(t, other, broker, "--log-level debug")
		testkit.Await(t, patience, "several attempts to join", func() bool {
			return strings.Count(second.output.String(), "cannot contact a broker to join the cluster") >= 2
		})
		start(t, other, quorum+"node.id=1\nprocess.roles=controller\nlisteners=CONTROLLER://localhost:19093", "")
		awaitReady(t, second)
		if strings.Contains(other.output.String(), "gossip member joined") {
			t.Errorf("the broker has contacted the other cluster, whose log is:\n%s", other.output.String())
		}
	})

	t.Run("a broker finds a voter that has the default ports", func(t *testing.T) {
		t.Parallel()
		second := start(t, nil, broker, "")
		start(t, second, quorum+"node.id=1\nprocess.roles=broker,controller\n"+
			"listeners=PLAINTEXT://localhost:19092,CONTROLLER://localhost:19093", "--bootstrap-expect 1")
		awaitReady(t, second)
	})
}
