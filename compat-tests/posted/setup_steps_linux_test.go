package posted

import (
	"slices"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestSetupSteps runs the tools of Kafka 2 with ZooKeeper's address.
func TestSetupSteps(t *testing.T) {
	e := sharedEngine(t)
	const login = `printf '%s\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-256 >/tmp/client.properties
		echo "KafkaClient { org.apache.kafka.common.security.scram.ScramLoginModule required
			username=$1 password=\"$1-secret\"; };" >/tmp/jaas.conf
		KAFKA_OPTS=-Djava.security.auth.login.config=/tmp/jaas.conf \
			kafka-topics --bootstrap-server localhost:9092 --command-config /tmp/client.properties --list`

	t.Run("a setup container finds the brokers through ZooKeeper", func(t *testing.T) {
		t.Parallel()
		s := newStack(t, e, "KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer",
			"KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND=true")
		s.startZooKeeper()
		s.start(s.brokers[:2]...)

		// ZooKeeper's container runs no broker. The variables are the placeholders of Confluent's examples.
		const zooKeeper = "zookeeper:2181/shop/kafka"
		setup := s.zooKeeper
		setup.env = slices.Concat(e.env, []string{"KAFKA_BROKER_ID=ignored", "KAFKA_ZOOKEEPER_CONNECT=ignored"})
		setup.succeeds(t, "cub kafka-ready -z "+zooKeeper+" 2 120", "")
		setup.succeeds(t, "kafka-topics.sh --create --zookeeper "+zooKeeper+" --topic users --replication-factor 2",
			"Created topic users.")
		setup.succeeds(t, "kafka-configs --zookeeper "+zooKeeper+" --alter --entity-type topics --entity-name orders "+
			"--add-config retention.ms=5", "Completed")
		setup.succeeds(t, "kafka-acls --authorizer-properties zookeeper.connect="+zooKeeper+" --add --topic users "+
			"--allow-principal User:alice --operation Read", "Adding ACLs")
		setup.fails(t, "cub kafka-ready -z zookeeper:2181/other 1 1", "no broker was reached")

		s.stop(syscall.SIGKILL, s.zooKeeper)
		s.brokers[1].succeeds(t, "kafka-topics --zookeeper "+zooKeeper+" --list", "orders")
	})

	t.Run("a name of the loopback address leads to a broker on loopback", func(t *testing.T) {
		t.Parallel()
		s := newStack(t, e)
		s.startZooKeeper()
		c := e.create(t)
		c.jobs = s.zooKeeper.jobs // both are on one machine
		testkit.Check(t, writeFile(c.root+"/etc/hosts", []byte("127.0.0.1 localhost\n127.0.1.1 laptop\n")))
		c.start(t, []string{"kbroker", "--set", "zookeeper.connect=localhost:2181", "--topic", "orders"})
		s.awaitLog([]*container{c}, "registered in ZooKeeper")
		c.succeeds(t, "kbroker kafka-topics --zookeeper laptop:2181 --list", "orders")
	})

	t.Run("users that are added before the start can log in, also after a restart", func(t *testing.T) {
		t.Parallel()
		c := e.createWith(t, "KAFKA_ZOOKEEPER_CONNECT=localhost:2181", "KAFKA_LISTENERS=SASL_PLAINTEXT://:9092",
			"KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256", "KAFKA_ADVERTISED_LISTENERS=SASL_PLAINTEXT://kafka:9092")
		testkit.Check(t, writeFile(c.root+"/etc/hosts", []byte("127.0.0.1 localhost\n"+c.ip+" kafka\n")))
		add := func(user string) string {
			return "kafka-configs --zookeeper localhost:2181 --alter --entity-type users --entity-name " + user +
				" --add-config SCRAM-SHA-256=[password=" + user + "-secret]; "
		}
		for _, users := range [][]string{{"admin", "alice"}, {"admin", "bob"}} {
			c.start(t, []string{"bash", "-ec", add(users[0]) + add(users[1]) + "exec /etc/confluent/docker/run"})
			if last := c.await(t); last != "" {
				t.Fatalf("the broker isn't ready: %s", last)
			}
			for _, user := range append(users, "alice") {
				c.succeeds(t, "set -- "+user+"; "+login, "")
			}
			c.fails(t, add("carol"), "need TLS or credentials")
			c.fails(t, "set -- carol; "+login, "Authentication failed")
			c.stop(t, syscall.SIGTERM)
		}
	})

	t.Run("a setup container with the broker's variables keeps no user for itself", func(t *testing.T) {
		t.Parallel()
		s := newStack(t, e)
		broker, setup := s.brokers[0], s.zooKeeper
		broker.env = slices.Concat(e.env, []string{"KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181",
			"KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS=120000", "KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256",
			"KAFKA_LISTENERS=SASL_PLAINTEXT://:9092", "KAFKA_ADVERTISED_LISTENERS=SASL_PLAINTEXT://kafka-1:9092"})
		setup.env = broker.env
		s.startZooKeeper()
		s.start(broker)

		setup.succeeds(t, "cub kafka-ready -z zookeeper:2181 1 120", "")
		setup.fails(t, "kafka-configs --zookeeper zookeeper:2181 --alter --user alice "+
			"--add-config SCRAM-SHA-256=[password=secret]", "need TLS or credentials")
	})

	t.Run("a broker without zookeeper.connect is found in its container", func(t *testing.T) {
		t.Parallel()
		c := e.createWith(t)
		// The broker starts once the first tool has said that it waits.
		c.start(t, []string{"sh", "-c", "until [ -s /tmp/waiting ]; do sleep 0.05; done; " +
			"exec kafka-server-start --override listeners=PLAINTEXT://:19092"})
		c.succeeds(t, "kafka-topics --zookeeper localhost:2181 --create --topic orders 2>/tmp/waiting",
			"Created topic orders.")
		c.succeeds(t, "kafka-topics --zookeeper localhost:2181 --list", "orders")
	})
}
