// Package testcontainers runs Testcontainers' real modules under "kbroker exec --testcontainers". Most of the suites
// are those of compat-tests/image, which run the same modules against the container image.
package testcontainers

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// hangTimeout includes the first download of a suite's dependencies.
const hangTimeout = 20 * time.Minute

// withoutEngine are the variables of a run that looks for no engine.
var withoutEngine = []string{"DOCKER_HOST=none", "WITHOUT_ENGINE=1"}

func TestMain(m *testing.M) { proc.Main(m) }

// run runs kbroker exec --testcontainers, and returns its exit code and all of its output.
func run(t *testing.T, variables []string, args ...string) (exitCode int, output string) {
	t.Helper()
	cmd := exec.CommandContext(testkit.Within(t, hangTimeout), proc.Binary(t),
		append([]string{"exec", "--testcontainers"}, args...)...)
	cmd.Env = append(os.Environ(), variables...)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// wantPassed runs a suite, and checks that it passes and that kbroker's last line has these counts.
func wantPassed(t *testing.T, variables []string, command, counts string) {
	t.Helper()
	code, output := run(t, variables, strings.Fields(command)...)
	if want := "kbroker: " + counts + "\n"; code != 0 || !strings.HasSuffix(output, want) {
		t.Fatalf("got exit code %d, want 0 and the last line %q. Output:\n%s", code, want, output)
	}
	t.Log(output)
}

func need(t *testing.T, program string) {
	t.Helper()
	testkit.NeedPrograms(t, program)
}

func TestModules_without_an_engine(t *testing.T) {
	const oldJava = "mvn --quiet --batch-mode --file testdata/java-old test -Dtestcontainers.version="
	for _, suite := range []struct{ name, program, command, served string }{
		{"python", "python3", "../image/python/run.sh", "3 containers"},
		{"go", "go", "../image/go/run.sh", "3 containers"},
		{"node", "npm", "../image/node/run.sh", "3 containers"},
		{"node-10.2", "npm", "npm test --silent --prefix testdata/node-10.2", "1 container"},
		{"rust", "cargo", "cargo test --quiet --locked --manifest-path testdata/rust/Cargo.toml " +
			"--target-dir ../../.cache/cargo", "3 containers"},
		{"java", "mvn", "../image/java/run.sh testcontainers", "7 containers"},
		{"java-1.12", "mvn", oldJava + "1.12.5", "1 container"},
		{"java-1.15", "mvn", oldJava + "1.15.3", "1 container"},
		{"java-1.17", "mvn", oldJava + "1.17.6", "1 container"},
		{"java-1.19", "mvn", "mvn --quiet --batch-mode --file testdata/java-1.19 test", "4 containers"},
		{"spring-boot", "mvn", "../image/java/run.sh spring-boot", "1 container"},
		{"quarkus", "mvn", "../image/java/run.sh quarkus", "2 containers"},
		{"quarkus-3.38", "mvn", "mvn --quiet --batch-mode --file ../image/java/quarkus test " +
			"-Dbom.group=io.quarkus.platform -Dquarkus.version=3.38.1", "2 containers"},
	} {
		t.Run(suite.name, func(t *testing.T) {
			if testing.Short() && suite.name != "python" {
				t.Skip("only the fastest language runs with -short")
			}
			need(t, suite.program)
			wantPassed(t, withoutEngine, suite.command, "served "+suite.served+", passed 0 to Docker")
		})
	}
}

// In each suite, a Kafka container shares a network with a second container. Both go to the engine, where kbroker's
// image has Kafka's names.
func TestModules_beside_an_engine(t *testing.T) {
	if os.Getenv("KBROKER_IMAGE") == "" {
		t.Skip("KBROKER_IMAGE isn't set; `make image-test` sets it")
	}
	containers := func() string { return string(testkit.Must(exec.Command("docker", "ps", "--all", "--quiet").Output())) }
	for _, suite := range []struct{ name, program, command, counts string }{
		{"python", "python3", "../image/python/run.sh", "served 4 containers, passed 3 to Docker"},
		{"go", "go", "../image/go/run.sh", "served 3 containers, passed 2 to Docker"},
		{"node", "npm", "../image/node/run.sh", "served 3 containers, passed 3 to Docker"},
		{"java", "mvn", "../image/java/run.sh testcontainers", "served 7 containers, passed 2 to Docker"},
	} {
		t.Run(suite.name, func(t *testing.T) {
			need(t, suite.program)
			before := containers()
			wantPassed(t, []string{"TESTCONTAINERS_HOST_OVERRIDE=localhost"}, suite.command, suite.counts)
			if after := containers(); after != before {
				t.Errorf("the engine has the containers %q, want those of before, %q", after, before)
			}
		})
	}
}
