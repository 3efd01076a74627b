package proc

import (
	"bytes"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// kafkaSh is the script that runs Apache Kafka, as seen from the packages below compat-tests.
const kafkaSh = "../kafka.sh"

// Kafka is an Apache Kafka of one node.
type Kafka struct {
	// Dir has its data in data1, and what it printed in node1.log.
	Dir string

	start *exec.Cmd
	out   bytes.Buffer
	up    sync.Once
}

var kafkaPrograms = []string{"java", "javac", "mvn"}

// KafkaNeeds names a program without which Apache Kafka and its clients can't run; empty if there are all.
func KafkaNeeds() string {
	for _, c := range kafkaPrograms {
		if _, err := exec.LookPath(c); err != nil {
			return c
		}
	}
	return ""
}

// NeedKafka ends the test where Apache Kafka and its clients can't run.
func NeedKafka(t testing.TB) {
	t.Helper()
	testkit.NeedPrograms(t, kafkaPrograms...)
}

// Classpath returns the class path of Apache Kafka's clients. script is the path of kafka.sh, which prints it.
func Classpath(t testing.TB, script string) string {
	t.Helper()
	NeedKafka(t)
	classpath, err := exec.CommandContext(t.Context(), script, "classpath").Output()
	testkit.Check(t, err)
	return strings.TrimSpace(string(classpath))
}

// BeginKafka starts Apache Kafka with the given lines of a server.properties, and doesn't wait. addr is that of its
// first listener. flags are the JVM's. It stops when the test ends.
func BeginKafka(t testing.TB, addr, properties, flags string) *Kafka {
	t.Helper()
	k := &Kafka{Dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(k.Dir, "extra.properties"), []byte(properties), 0o600); err != nil {
		t.Fatal(err)
	}
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	k.start = exec.CommandContext(context.WithoutCancel(t.Context()), kafkaSh, "start", k.Dir, "1", port)
	k.start.Env = append(os.Environ(), "KAFKA_ORACLE_HEAP=-Xmx512m",
		"JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 "+flags) // it starts sooner, and no test is about its speed
	k.start.Stdout, k.start.Stderr = &k.out, &k.out
	if err := k.start.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		k.AwaitUp(t) // the script can only stop a Kafka that has started
		stop := exec.CommandContext(context.WithoutCancel(t.Context()), kafkaSh, "stop", k.Dir, "KILL")
		if out, err := stop.CombinedOutput(); err != nil {
			t.Errorf("stopping Apache Kafka: %v\n%s", err, out)
		}
	})
	return k
}

// AwaitUp waits until clients can connect.
func (k *Kafka) AwaitUp(t testing.TB) {
	t.Helper()
	k.up.Do(func() {
		if err := k.start.Wait(); err != nil {
			t.Errorf("starting Apache Kafka: %v\n%s", err, k.out.String())
		}
	})
}
