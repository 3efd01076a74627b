package program

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// execCommand returns "kbroker exec" on free ports. In a script, $K is the kbroker binary.
func execCommand(t *testing.T, args ...string) *exec.Cmd {
	bin := proc.Binary(t)
	flags := []string{"exec", "--http=127.0.0.1:0"}
	if !slices.Contains(args, "--listen") {
		flags = append(flags, "--listen=localhost:0")
	}
	cmd := exec.CommandContext(testkit.Within(t, 2*time.Minute), bin, append(flags, args...)...)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "K="+bin, "TMPDIR="+cmd.Dir, "KAFKA_BOOTSTRAP_SERVERS=inherited",
		"KAFKA_NUM_PARTITIONS=many", "KBROKER_DATA_DIR=data", "KBROKER_HTTP=off")
	return cmd
}

func TestExec(t *testing.T) {
	t.Parallel()
	script := func(text string, flags ...string) []string { return append(flags, "--", "sh", "-c", text) }
	const withoutAcks = `$K kafka-console-producer --bootstrap-server $KAFKA_BROKERS --topic a \
		--producer-property acks=0 >/dev/null && until $K consume a | grep -q input; do :; done`
	for _, c := range []struct {
		name        string
		args        []string
		code        int
		out, errOut string // all of standard output, and a part of standard error
	}{
		{"passes the streams on", script("$K produce a >&2 && $K consume a && echo done >&2", "--topic=a"), 0, "input\n",
			"done"},
		{"passes arguments as they are", []string{"echo", "$HOME", "--topic", "*"}, 0, "$HOME --topic *\n",
			"no Kafka client connected to localhost:"},
		{"reports a failure", script("exit 7", "--topic=orders:3"), 7, "", "orders: 3 partitions"},
		{"reports a signal", script("kill -9 $$"), 137, "", "exited with code 137"},
		{"replaces addresses, and keeps other variables",
			script(`echo ${KAFKA_BOOTSTRAP_SERVERS%:*} ${SCHEMA_REGISTRY_URL%:*} $KAFKA_NUM_PARTITIONS`), 0,
			"localhost http://127.0.0.1 many\n", ""},
		{"serves the registry without a path, and with one", script(`echo $SCHEMA_REGISTRY_URL | tr -cd /
			curl -s $SCHEMA_REGISTRY_URL/subjects $KBROKER_URL/registry/subjects | tr -d '\n'`), 0, "//[][]", ""},
		{"authenticates on the registry's port", script(`status() { curl -so /dev/null -w '%{http_code} ' "$@"; }
			status $SCHEMA_REGISTRY_URL/subjects; status -u test:test-secret $SCHEMA_REGISTRY_URL/subjects`,
			"--security-protocol=SASL_PLAINTEXT", "--registry=on"), 0, "401 200 ", ""},
		{"prefers the address of --registry", script("echo ${SCHEMA_REGISTRY_URL%:*}", "--registry=localhost:0"), 0,
			"http://localhost\n", ""},
		{"has no URL for a registry that is off", script("echo ${SCHEMA_REGISTRY_URL-unset}", "--registry=off"), 0,
			"unset\n", ""},
		{"sets more variables", script(`test "$A $B" = "$KAFKA_BROKERS k://$A"`, "--env=A", "--env=B=k://{host}:{port}"), 0,
			"", ""},
		{"provides the CA", script(`head -n 1 "$CA"`, "--security-protocol=SSL", "--env=CA={ca}"), 0,
			"-----BEGIN CERTIFICATE-----\n", ""},
		{"prints warnings", script(withoutAcks), 0, "", "warning: acks-0"},
		{"fails on warnings", script(withoutAcks, "--fail-on-warnings"), 1, "", "because of 1 warning"},
		{"warns of a former property", script("true", "--set=port=9092"), 0, "", "ignoring port"},
		{"applies a scenario", script("$K produce a x >&2", "--topic=a", "--scenario=rejected-batch"), 1, "",
			"1 of 1 scenarios took effect"},
		{"returns to its setup file", script(`$K produce a y >&2; curl -sX POST $KBROKER_URL/v1/reset >&2; $K consume a`,
			"--setup", testkit.TempFile(t, "kafka.yaml", "topics: [{name: a, records: [{value: x}]}]")), 0, "x\n", ""},
		{"reports a scenario without effect", script("true", "--scenario=redelivery"), 0, "", "had no effect"},
		{"fails if the scenario had no effect",
			script("$K produce a x >&2", "--topic=a", "--scenario=redelivery", "--fail-on-warnings"), 1, "",
			"failing because the scenario had no effect"},
		{"fails if nothing used the broker", script("true", "--fail-on-warnings"), 1, "",
			"failing because nothing used the broker"},
		{"passes a run without warnings", script("$K topic list >&2; echo $KBROKER_FAIL_ON_WARNINGS", "--fail-on-warnings"),
			0, "true\n", ""},
		{"leaves variables unset, even inherited ones",
			script(`env | grep -E '^(SPRING_|KAFKA_BOOTSTRAP_SERVERS|KAFKA_NUM)' | cut -d= -f1 | sort`,
				"--unset=KAFKA_*", "--unset=SPRING_*", "--env=SPRING_KAFKA_BOOTSTRAP_SERVERS"), 0,
			"KAFKA_NUM_PARTITIONS\nSPRING_KAFKA_BOOTSTRAP_SERVERS\n", ""},
		{"counts the registry as use", script("curl -s $SCHEMA_REGISTRY_URL/subjects >&2", "--fail-on-warnings"),
			0, "", ""},
		{"is the broker that healthcheck asks, which is no use", script(`eval "$K" healthcheck && echo ready`,
			"--fail-on-warnings"), 1, "ready\n", "nothing used the broker"},
		{"is the broker that status asks", script(`eval "$K" status | grep -c '^partitions *37,'`, "--topic=a:37"), 0,
			"1\n", ""},
		{"is the broker that other commands ask", script(`eval "$K" config --running | grep -c 'num.partitions.*41'`,
			"--set=num.partitions=41"), 0, "1\n", ""},
		{"has its real port in the status", script(`eval "$K" status | grep -c "://$KAFKA_BOOTSTRAP_SERVERS"`), 0, "1\n",
			""},
		{"rejects a misspelled variable", script("echo ran", "--unset=KAFKA_BROKRES"), 2, "", "matches none"},
		{"rejects an unknown scenario", script("echo ran", "--scenario=x"), 2, "", "must be one of redelivery"},
		{"rejects a port in use", script("echo ran", "--listen", testkit.HeldAddr(t)), 1, "", "--listen localhost:0"},
		{"rejects a quoted command", []string{"echo ran"}, 127, "", "without a shell"},
		{"rejects a file that isn't a program", []string{os.DevNull}, 126, "", "permission denied"},
		{"needs a command", nil, 2, "", "COMMAND"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cmd := execCommand(t, c.args...)
			var errOut strings.Builder
			cmd.Stdin, cmd.Stderr = strings.NewReader("input\n"), &errOut
			out, _ := cmd.Output()
			code := cmd.ProcessState.ExitCode()
			if code != c.code || string(out) != c.out || !strings.Contains(errOut.String(), c.errOut) {
				t.Errorf("exit code %d, output %q, standard error:\n%s", code, out, &errOut)
			}
			connects := strings.Contains(strings.Join(c.args, " "), "$K ")
			if connects && strings.Contains(errOut.String(), "no Kafka client") {
				t.Error("the client went unnoticed")
			}
			if left := testkit.Must(os.ReadDir(cmd.Dir)); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
		})
	}
}

func TestExec_uses_a_free_HTTP_port_if_the_usual_one_is_taken(t *testing.T) {
	t.Parallel()
	taken := testkit.HeldAddr(t)
	file := testkit.TempFile(t, "kbroker.yaml", "http: "+taken)
	out := proc.Run(t, proc.Binary(t), "exec", "--listen=localhost:0", "--config", file, "printenv", "KBROKER_URL")
	if !strings.Contains(out, "http://127.0.0.1:") || strings.Contains(out, taken) {
		t.Errorf("%s is taken, and the output is %q", taken, out)
	}
}

// signalExec sends a signal to exec while its command runs. It returns what the command's handler prints.
func signalExec(t *testing.T, s syscall.Signal, handler string, flags ...string) (out string, code int) {
	cmd := execCommand(t, append(flags, "--topic=orders", "sh", "-c",
		"trap '"+handler+"' INT TERM USR1; echo ready; for i in $(seq 1200); do sleep 0.1; done")...)
	lines := bufio.NewReader(testkit.Must(cmd.StdoutPipe()))
	testkit.Check(t, cmd.Start())
	testkit.Must(lines.ReadString('\n'))
	testkit.Check(t, cmd.Process.Signal(s))
	rest := testkit.Must(io.ReadAll(lines))
	cmd.Wait()
	return string(rest), cmd.ProcessState.ExitCode()
}

func TestExec_passes_signals_on_and_serves_the_cleanup(t *testing.T) {
	t.Parallel()
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGUSR1} {
		if out, code := signalExec(t, s, "$K topic list; exit 5"); code != 5 || !strings.Contains(out, "orders") {
			t.Errorf("%v: exit code %d, output %q", s, code, out)
		}
	}
}

func TestExec_stops_its_command_when_it_is_killed(t *testing.T) {
	if runtime.GOOS == "darwin" {
		t.Skip("macOS doesn't signal a process when its parent dies")
	}
	t.Parallel()
	if out, _ := signalExec(t, syscall.SIGKILL, `trap "" TERM; echo stopped; exit`); !strings.HasPrefix(out, "stopped") {
		t.Errorf("output %q", out)
	}
}
