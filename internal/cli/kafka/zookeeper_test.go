package kafka_test

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/auth/firstusers"
	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// fakeZooKeeper has a fixed result. The tests with a real ZooKeeper are in compat-tests/posted.
type fakeZooKeeper struct {
	found kafka.FoundBrokers
	dir   string
}

func (z fakeZooKeeper) Find(context.Context, config.ZooKeeper) (kafka.FoundBrokers, error) {
	return z.found, nil
}

func (z fakeZooKeeper) FirstUsersDir(config.ZooKeeper) string { return z.dir }

// check runs a tool, and checks its exit code and a part of its output.
func (z fakeZooKeeper) check(t *testing.T, line string, wantCode int, want string) {
	t.Helper()
	words := strings.Fields(line)
	var out bytes.Buffer
	code := kafka.Call(t.Context(), words[0], words[1:], kafka.IO{Out: &out, Err: &out, ZooKeeper: z})
	if code != wantCode || !strings.Contains(out.String(), want) {
		t.Errorf("%s: got exit code %d and %q, want %d and %q", line, code, &out, wantCode, want)
	}
}

func TestZooKeeper_the_options_of_Kafka_2_reach_the_broker(t *testing.T) {
	z := fakeZooKeeper{found: kafka.FoundBrokers{Address: kbrokertest.Start(t).Addr()}}
	z.check(t, "cub kafka-ready -z zk:2181 1 60", 0, "")
	z.check(t, "kafka-topics --zookeeper zk:2181 --create --topic orders --disable-rack-aware", 0, "Created topic")
	z.check(t, "kafka-topics --zookeeper zk --alter --topic orders --config retention.ms=5 --partitions 2", 0, "Updated")
	z.check(t, "kafka-topics --zookeeper zk --describe", 0, "PartitionCount: 2\tReplicationFactor: 1\tConfigs: ")
	z.check(t, "kafka-configs --zookeeper zk --describe --topic orders", 0, "retention.ms=5 ")
	z.check(t, "kafka-topics --zookeeper zk:port --list", 1, "is invalid")
	z.check(t, "kafka-topics --list --authorizer-properties other=1", 1, "not a recognized option")
}

func TestZooKeeper_an_address_from_there_gets_no_credentials(t *testing.T) {
	broker := kbrokertest.Start(t, kbrokertest.Flag("user", "admin:secret")).Addr()
	login := testkit.TempFile(t, "client.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" `+
		`password="secret";`)
	z := fakeZooKeeper{found: kafka.FoundBrokers{Address: broker, Ready: 1}}
	z.check(t, "kafka-topics --list --bootstrap-server "+broker+" --command-config "+login, 0, "")
	z.check(t, "kafka-topics --list --zookeeper zk --command-config "+login, 1, "")
	z.check(t, "cub kafka-ready -z zk 1 60 -c "+login, 1, "")
}

func TestZooKeeper_secured_brokers_are_only_counted(t *testing.T) {
	z := fakeZooKeeper{found: kafka.FoundBrokers{Secured: true, Ready: 2}}
	z.check(t, "kafka-topics --list --zookeeper zk", 1, "need TLS or credentials")
	z.check(t, "kafka-configs --zookeeper zk --alter --user a --add-config SCRAM-SHA-256=[password=a]", 1,
		"need TLS or credentials")
	z.check(t, "cub kafka-ready -z zk 2 60", 0, "")
	z.check(t, "cub kafka-ready -z zk 3 0", 1, "2 kbroker brokers are registered")
}

func TestZooKeeper_users_are_stored_for_a_broker_that_has_not_started(t *testing.T) {
	z := fakeZooKeeper{dir: t.TempDir(), found: kafka.FoundBrokers{Secured: true}}
	const add = "kafka-configs --zookeeper zk --alter --add-config "
	z.check(t, add+"SCRAM-SHA-256=[password=a],SCRAM-SHA-512=[password=a] --user alice", 0, "Completed")
	z.check(t, add+"SCRAM-SHA-256=[password=b] --user bob", 0, "Completed")
	z.check(t, add+"SCRAM-SHA-512=[iterations=8192,password=a] --user alice", 0, "Completed")
	z.check(t, add+"SCRAM-SHA-256=[iterations=1,password=c] --user carol", 1, "iterations")
	z.check(t, add+"SCRAM-SHA-256=[password=d],producer_byte_rate=1 --user dave", 1, "need TLS or credentials")

	got := map[string]int{}
	for _, u := range testkit.Must(firstusers.Read(z.dir)) {
		got[u.Name+" "+u.Mechanism] += u.Iterations
	}
	expect.Equal(t, "the iterations of the stored users", got,
		map[string]int{"alice SCRAM-SHA-256": 4096, "alice SCRAM-SHA-512": 8192, "bob SCRAM-SHA-256": 4096})
}
