package java

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestFailures provokes the same failures with Kafka's tools and with kbroker's. It compares what scripts check: the
// exit code, and the exceptions that each stream names.
func TestFailures(t *testing.T) {
	t.Parallel()
	testkit.NeedPrograms(t, "java", "mvn")
	sc := readScript(t, "testdata/failures.steps", "failures")
	theirs := startLoggingJVM(t, "kbroker", findTools(t, []script{sc}), "ERROR")
	own := &jvm{name: "own", dir: t.TempDir(), own: &ownTools{program: proc.Binary(t)}}
	for _, side := range []*jvm{theirs, own} {
		b := proc.Start(t, "--profile", "production", "--user", "admin:secret", "--user", "guest:secret",
			"--set", "super.users=User:admin", "--set", "offsets.topic.replication.factor=1",
			"--set", "offsets.topic.num.partitions=1", "--set", "transaction.state.log.replication.factor=1",
			"--set", "transaction.state.log.min.isr=1", "--set", "transaction.state.log.num.partitions=1",
			"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
		side.turnTo(stage{b.Addr, b.Dir})
	}

	results, err := runScript(t, sc, []*jvm{theirs, own})
	testkit.Check(t, err)

	excuses := readKnown(t, "testdata/failures.tsv")
	for i, st := range sc.steps {
		want, got := results[0][i], results[1][i]
		if d := excuses.unexplained(st.line, difference(signsOfFailure(want), signsOfFailure(got))); len(d) > 0 {
			t.Errorf("%s (-Kafka's tool +kbroker's):\n%s\nkbroker's printed:\n%s%s", st.line, strings.Join(d, "\n"),
				got.Out, got.Err)
		}
	}
	for _, k := range excuses {
		if !k.used {
			t.Errorf("a row explains a difference that isn't there: %s", k.row)
		}
	}
}

var exceptionName = regexp.MustCompile(`\b(?:[a-z]+\.)+[A-Z]\w*Exception\b`)

// wrappers are the exceptions that only carry another one, or only a message. The last one is in stack traces.
var wrappers = []string{"java.util.concurrent.ExecutionException", "java.util.concurrent.CompletionException",
	"java.lang.RuntimeException", "org.apache.kafka.common.KafkaException", "sun.nio.fs.UnixException"}

// signsOfFailure returns the exit code, and the exceptions of each stream.
func signsOfFailure(r result) []string {
	signs := []string{fmt.Sprintf("exit status %d", r.Exit)}
	for stream, text := range map[string]string{"stdout": r.Out, "stderr": r.Err} {
		for _, name := range exceptionName.FindAllString(text, -1) {
			if !slices.Contains(wrappers, name) {
				signs = append(signs, stream+": "+name)
			}
		}
	}
	slices.Sort(signs)
	return slices.Compact(signs)
}
