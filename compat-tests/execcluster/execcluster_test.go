// Package execcluster runs a service with each of several clients under kbroker exec --brokers 3, and kills the brokers
// in turn. compat-tests/program does the same with franz-go.
//
// Each service takes its address from KAFKA_BOOTSTRAP_SERVERS, copies the topic "in" to "out", and exits at the end of
// its standard input. It leaves all retries to its client.
package execcluster

import (
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }

func TestJava_continues_through_killed_brokers(t *testing.T) {
	checkService(t, nil, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp",
		proc.Classpath(t, "../kafka.sh"), "Copier.java")
}

func TestLibrdkafka_continues_through_killed_brokers(t *testing.T) {
	checkService(t, nil, proc.Python(t), "copier.py")
}

func TestKafkaJS_continues_through_killed_brokers(t *testing.T) {
	checkService(t, []string{proc.NodePath(t, proc.KafkaJS)}, "node", "copier.mjs")
}

func checkService(t *testing.T, env []string, command ...string) {
	t.Parallel()
	run := proc.StartExec(t, proc.CopierFlags, env, command...)
	run.CheckCopier()
	if code, _ := run.Finish(); code != 0 {
		t.Errorf("the run's exit code is %d, want 0", code)
	}
}
