package follow

import (
	"os"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// source is a cluster to follow. At login the user link has only the rights that a test gives it.
type source struct{ addr, login string }

// scenarios need nothing but clients of the source, and each has topics of its own.
var scenarios = map[string]func(*testing.T, source){
	"a shadow has the source's bytes":    shadowHasTheBytes,
	"a shadow begins at a time":          shadowSince,
	"a writable shadow forks":            shadowForks,
	"a topic that is re-created stops":   topicMadeAnew,
	"retention overtakes a mirror":       retentionOvertakes,
	"compaction overtakes a mirror":      compactionOvertakes,
	"producers move and are promoted":    producersMove,
	"producers are forwarded":            producersAreForwarded,
	"a transactional producer continues": transactionsMove,
	"a writer stays at the source":       writerStays,
	"offsets are current on request":     offsetsAreCurrent,
	"a group moves":                      groupMoves,
	"permissions are copied and revoked": rightsAreTaken,
}

func runScenarios(t *testing.T, s source) {
	for name, scenario := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scenario(t, s)
		})
	}
}

// guarded returns the settings of a source with an authorizer and a listener for the user link.
func guarded(s source, controller string) []string {
	return []string{
		"listeners=PLAINTEXT://" + s.addr + ",LOGIN://" + s.login + controller,
		"advertised.listeners=LOGIN://" + s.login + ",PLAINTEXT://" + s.addr,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"sasl.enabled.mechanisms=PLAIN",
		"listener.name.login.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required " +
			`user_link="secret";`,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"group.initial.rebalance.delay.ms=0", "log.cleaner.backoff.ms=100", "auto.create.topics.enable=false",
		"offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2",
	}
}

func TestKbroker(t *testing.T) {
	s := source{testkit.FreeAddr(t), testkit.FreeAddr(t)}
	file := t.TempDir() + "/server.properties"
	os.WriteFile(file, []byte(strings.Join(guarded(s, ""), "\n")), 0o600)
	proc.StartConfigured(t, s.addr, "--config", file, "--data-dir", t.TempDir(), "--http", "off")
	runScenarios(t, s)
}

func TestKafka(t *testing.T) {
	if testing.Short() {
		t.Skip("it downloads and starts Apache Kafka")
	}
	proc.NeedKafka(t)
	s, controller := source{testkit.FreeAddr(t), testkit.FreeAddr(t)}, testkit.FreeAddr(t)
	settings := append(guarded(s, ",CONTROLLER://"+controller), "controller.quorum.voters=1@"+controller)
	proc.BeginKafka(t, s.addr, strings.Join(settings, "\n")+"\n", "").AwaitUp(t)
	runScenarios(t, s)
}

func TestOtherSource(t *testing.T) {
	addr := os.Getenv("KBROKER_FOLLOW_FROM")
	if addr == "" {
		t.Skip("KBROKER_FOLLOW_FROM names no source")
	}
	runScenarios(t, source{addr: addr})
}

func startWithAuthorizer(t *testing.T) *proc.Broker {
	return proc.Start(t, "--follow-control", "on", "--set", "super.users=User:ANONYMOUS",
		"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
}
