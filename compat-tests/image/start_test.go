package image

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestStart starts the broker by the scripts of every original, and by what Redpanda's and Quarkus' modules call.
func TestStart(t *testing.T) {
	for _, cmd := range []string{
		"", "/etc/kafka/docker/run", "/etc/confluent/docker/run",
		"/opt/bitnami/scripts/kafka/entrypoint.sh /opt/bitnami/scripts/kafka/run.sh",
		"/opt/kafka/bin/kafka-server-start.sh /opt/kafka/config/server.properties",
		"rpk redpanda start --smp 1 --kafka-addr PLAINTEXT://0.0.0.0:29092,OUTSIDE://0.0.0.0:9092 " +
			"--advertise-kafka-addr PLAINTEXT://localhost:29092,OUTSIDE://localhost:32000",
		"/work/kafka -Dkafka.advertised.listeners=PLAINTEXT://localhost:32000",
	} {
		t.Run(cmd, func(t *testing.T) {
			c := start(t, nil, strings.Fields(cmd)...).awaitReady()
			check(t, "ready lines", strings.Count(c.log(), readyLine+"1] started"), 1)
			contains(t, c.log(), "Transitioning from RECOVERY to RUNNING", "Kafka Server started", "Kafka broker started",
				"Started Kafka API server", "Successfully started Redpanda!", "started (kafka.server.KafkaServer)",
				"[KafkaRaftServer nodeId=1] Kafka Server started", "Kafka startTimeMs", "Awaiting socket connections")
			c.sh(write)
			check(t, "the record", c.sh(read), "hello")
			check(t, "the user", c.sh("stat -c %U /proc/$(pidof kbroker)"), "appuser")
			check(t, "the exit code", c.stop(), "0")
		})
	}
}

// TestUser runs the container as an original's user, as one that the image doesn't know, and without any rights.
func TestUser(t *testing.T) {
	for _, flags := range []string{"--user 1000", "--user 1001", "--user 12345:0", "--read-only --tmpfs /tmp",
		"--cap-drop ALL --security-opt no-new-privileges"} {
		c := start(t, strings.Fields(flags)).awaitReady()
		c.sh(write)
		check(t, flags, c.sh(read), "hello")
	}
}

// TestTools finds every tool where one of the originals has it.
func TestTools(t *testing.T) {
	c := start(t, nil, "sleep", "600")
	for _, name := range kafka.Names {
		if strings.HasPrefix(name, "kafka-") {
			args := " --version"
			if name == "kafka-run-class" {
				args = " org.apache.kafka.tools.TopicCommand --version"
			}
			for _, path := range []string{name, name + ".sh", "/bin/" + name, "/opt/kafka/bin/" + name + ".sh",
				"/opt/bitnami/kafka/bin/" + name + ".sh"} {
				contains(t, c.exec(strings.Fields(path+args)...), "4.")
			}
		} else if out, _ := command(t, "docker", "exec", c.id, name); !strings.Contains(out, "kafka-ready") {
			t.Errorf("the tool %s: got %q, want a mention of kafka-ready", name, out)
		}
	}
}

// TestHealthChecks runs what people write for a health check.
func TestHealthChecks(t *testing.T) {
	c := start(t, nil).awaitReady()
	lines := []string{"kafka-topics --bootstrap-server localhost:9092 --list", "cub kafka-ready -b localhost:9092 1 30",
		"kafka-topics.sh --bootstrap-server localhost:9092 --describe || exit 1",
		"/opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092", "kbroker healthcheck",
		"$KAFKA_HOME/bin/kafka-cluster.sh cluster-id --bootstrap-server localhost:9092",
		"timeout 5 bash -c 'echo > /dev/tcp/localhost/9092'", "netstat -an | grep 9092",
		"wget -q -O- http://localhost:9644/ready", "/bin/kafka-topics --bootstrap-server localhost:9092 --list",
		"./opt/kafka/bin/kafka-topics.sh --bootstrap-server localhost:9092 --list", "ps | grep '[k]afka'"}
	// Without a shell, whose own command line would match.
	check(t, "pgrep -f kafka", c.exec("pgrep", "-f", "kafka"), "1")
	check(t, "pgrep -f kafka.Kafka", c.exec("pgrep", "-f", "kafka.Kafka"), "1")
	// Alpine's nc can look at a port, Debian's in the stand-in can't.
	if out, _ := command(t, "docker", "exec", c.id, "nc", "--help"); strings.Contains(out, "-z") {
		lines = append(lines, "nc -z localhost 9092", "nc -vz localhost 9092 || exit 1")
	}
	for _, line := range lines {
		c.sh(line)
	}
}

// loop is how modules start a container: the script comes once the published port is known.
const loop = "while [ ! -f /tmp/testcontainers_start.sh ]; do sleep 0.1; done; /tmp/testcontainers_start.sh"

// TestShellAsProcessOne stops a container whose first process is a shell that waits for a script.
func TestShellAsProcessOne(t *testing.T) {
	for name, script := range map[string]string{
		"Apache": "#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092\n/etc/kafka/docker/run\n",
		"Confluent": "#!/bin/sh\nsource /etc/confluent/docker/bash-config\n/etc/confluent/docker/configure\n" +
			"/etc/confluent/docker/launch\n",
		"changed": "#!/bin/bash\nsed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure\n" +
			"echo 'kafka-storage format --ignore-formatted -t $(kafka-storage random-uuid) -c /etc/kafka/kafka.properties' " +
			">>/etc/confluent/docker/configure\necho '' >/etc/confluent/docker/ensure\n" +
			"zookeeper-server-start /tmp/zookeeper.properties &\n/etc/confluent/docker/run\n",
	} {
		t.Run(name, func(t *testing.T) {
			for _, shell := range []string{"sh", "/bin/bash"} {
				c := start(t, []string{"--entrypoint", shell}, "-c", loop)
				file := filepath.Join(t.TempDir(), "start.sh")
				if err := os.WriteFile(file, []byte(script), 0o755); err != nil {
					t.Fatal(err)
				}
				docker(t, "cp", file, c.id+":/tmp/testcontainers_start.sh")
				c.awaitReady()
				if code := c.stop(); code == "137" {
					t.Errorf("%s: the container was killed", shell)
				}
				contains(t, c.log(), "msg=stopped")
			}
		})
	}
}

// TestDaemon stops a container whose script has started the broker in the background. As the container's only command,
// the start script stays in the foreground.
func TestDaemon(t *testing.T) {
	const line = "kafka-server-start.sh -daemon /opt/kafka/config/server.properties"
	c := start(t, nil, "sh", "-c", line+"; "+write+"; tail -f /opt/kafka/logs/server.log").awaitReady()
	check(t, "the record", c.sh(read), "hello")
	if c.stop() == "137" {
		t.Error("the container was killed")
	}
	contains(t, docker(t, "cp", c.id+":/opt/kafka/logs/kafkaServer.out", "-"), "msg=stopped")
	start(t, nil, strings.Fields(line)...).awaitReady().sh(write)
}

// TestShellWaitsForNoLaterProcess runs a health check that begins while the container stops, and never ends.
func TestShellWaitsForNoLaterProcess(t *testing.T) {
	await := func(file string) string { return "until [ -e /tmp/" + file + " ]; do sleep 0.1; done" }
	c := start(t, nil, "sh", "-c", "trap 'touch /tmp/stopping; "+await("checking")+"; echo stopped; exit' TERM; "+
		"touch /tmp/started; sleep 86400 & wait")
	c.sh(await("started"))
	docker(t, "kill", "--signal", "TERM", c.id)
	_, _ = command(t, "docker", "exec", c.id, "sh", "-c", await("stopping")) // the signal may end it

	docker(t, "exec", "--detach", c.id, "sh", "-c", "touch /tmp/checking; sleep 86400")
	testkit.Await(t, patience, "the container's end", func() bool { return c.state("Running") == "false" })
	contains(t, c.log(), "stopped")
}

// TestShell runs lines that end at once.
func TestShell(t *testing.T) {
	for _, shell := range []string{"sh", "bash", "/bin/sh", "/bin/bash"} {
		c := start(t, env("A_B-C=kept"), shell, "-c", "env | grep A_B; echo $0; exit 3")
		check(t, shell+"'s exit code", c.awaitEnd(), "3")
		check(t, shell+"'s output", c.log(), "A_B-C=kept\n"+filepath.Base(shell))
	}
	out, err := command(t, "sh", "-c", "echo 'echo $((6*7))' | docker run --rm -i "+image(t)+" sh")
	check(t, "a script as input", out, "42")
	check(t, "its error", err, nil)
}

// TestFirstUsers adds a user in containers whose variables don't show whether a broker will start there.
func TestFirstUsers(t *testing.T) {
	const add = "kafka-configs --zookeeper localhost:2181 --alter --user a --add-config SCRAM-SHA-256=[password=a]"
	variables := env("KAFKA_LISTENERS=SASL_PLAINTEXT://:9092", "KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256")
	withoutShell := start(t, variables, strings.Fields(add)...)

	setup := start(t, variables, "sh", "-c", add+" && echo done")
	setup.awaitFailure()
	contains(t, setup.log(), "the SCRAM users were not created")

	broker := start(t, variables, "sh", "-c", add+"; kafka-server-start & kbroker healthcheck --wait 2m")
	check(t, "the exit code after a broker has started", broker.awaitEnd(), "0")

	check(t, "the exit code without a shell", withoutShell.awaitEnd(), "1")
	contains(t, withoutShell.log(), "no broker was reached")
}

// TestMounts_replace_only_their_own_path mounts a user's files where the image has those of Debezium and Strimzi.
func TestMounts_replace_only_their_own_path(t *testing.T) {
	script := testkit.TempFile(t, "start.sh", "exec kafka-server-start /etc/kafka/server.properties")
	mounts := []string{"-v", script + ":/docker-entrypoint.sh", "--tmpfs", "/home/appuser/config"}
	start(t, mounts, "sh", "/docker-entrypoint.sh").awaitReady()
}
