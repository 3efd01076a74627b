package clientsuites

import (
	"cmp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const kafkaGoModule = "github.com/segmentio/kafka-go@v0.4.51"

// kafkaGoProperties configures the broker that kafka-go's tests expect, except for the class of its authorizer.
// With the default cleanable ratio, TestReaderReadCompactedMessage fails if the cleaner runs while it still writes.
const kafkaGoProperties = `
listeners=PLAINTEXT://127.0.0.1:9092,SASL://127.0.0.1:9093
advertised.listeners=PLAINTEXT://localhost:9092,SASL://localhost:9093
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
broker.id=1
log.cleaner.min.cleanable.ratio=0
message.max.bytes=200000000
auto.create.topics.enable=true
allow.everyone.if.no.acl.found=true
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.sasl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_adminplain="admin-secret";
listener.name.sasl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
`

func TestKafkaGo(t *testing.T) {
	runKafkaGo(t, latestRelease, "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "testdata/kafka-go.tsv")
}

// kafka-go's own CI runs only on brokers with ZooKeeper, and some of its tests depend on that.
func TestKafkaGo_on_2_8(t *testing.T) {
	runKafkaGo(t, "2.8.2", "kafka.security.authorizer.AclAuthorizer", "testdata/kafka-go-2.8.tsv")
}

func runKafkaGo(t *testing.T, release, authorizer, listFile string) {
	install := func(programs string) {
		installBrokers(t, release)
		buildSuite(t, programs, kafkaGoModule, "", ".", "compress", "sasl", "topics") // the others use no broker
	}
	inNamespace(t, install, func(programs string) {
		startBrokers(t, release, 1, kafkaGoProperties+"authorizer.class.name="+authorizer+"\n")
		createSCRAMUsers(t)
		// kafka-go's own CI skips these tests of net.Conn too, because they fail on Kafka.
		env := []string{"KAFKA_VERSION=" + release, "KAFKA_SKIP_NETTEST=1"}
		runSuite(t, programs, env, listFile, "TestSASL")
	})
}

func createSCRAMUsers(t *testing.T) {
	admin := kadm.NewClient(testkit.ClientOf(t, "127.0.0.1:9092"))
	for bits, mechanism := range map[string]kadm.ScramMechanism{"256": kadm.ScramSha256, "512": kadm.ScramSha512} {
		var users []kadm.UpsertSCRAM
		for _, name := range []string{"adminscram", "adminscram" + bits} { // the name depends on the release
			users = append(users,
				kadm.UpsertSCRAM{User: name, Mechanism: mechanism, Iterations: 4096, Password: "admin-secret-" + bits})
		}
		testkit.Eventually(t, time.Minute, func() error { // Kafka accepts connections before it has a controller
			altered, err := admin.AlterUserSCRAMs(t.Context(), nil, users)
			return cmp.Or(err, altered.Error())
		})
	}
}
