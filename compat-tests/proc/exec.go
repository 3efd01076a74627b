package proc

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Exec is a run of kbroker exec on free ports, whose command runs until Finish.
type Exec struct {
	// Bootstrap, URL and RegistryURL are the values that the command got.
	Bootstrap, URL, RegistryURL string

	t      testing.TB
	cmd    *exec.Cmd
	stdin  io.Closer
	errOut testkit.Output
}

// StartExec runs a command that exits at the end of its standard input, such as cat. env has further variables.
func StartExec(t testing.TB, flags, env []string, command ...string) *Exec {
	t.Helper()
	const announce = `echo "$KAFKA_BOOTSTRAP_SERVERS $KBROKER_URL ${SCHEMA_REGISTRY_URL-off}"; exec "$@" >&2`
	args := slices.Concat([]string{"exec", "--listen=localhost:0", "--http=127.0.0.1:0"}, flags,
		[]string{"--", "sh", "-c", announce, "sh"}, command)
	e := &Exec{t: t, cmd: exec.CommandContext(t.Context(), Binary(t), args...)}
	e.cmd.Env = slices.Concat(os.Environ(), env, []string{"TMPDIR=" + t.TempDir()})
	e.cmd.Stderr = &e.errOut
	e.stdin = testkit.Must(e.cmd.StdinPipe())
	out := bufio.NewReader(testkit.Must(e.cmd.StdoutPipe()))
	testkit.Check(t, e.cmd.Start())
	t.Cleanup(func() {
		if _, errOut := e.Finish(); t.Failed() {
			t.Logf("kbroker exec printed:\n%s", errOut)
		}
	})

	if _, err := fmt.Fscanln(out, &e.Bootstrap, &e.URL, &e.RegistryURL); err != nil {
		t.Fatalf("the command didn't start: %v", err)
	}
	return e
}

// Finish ends the command's input, and returns the run's exit code and what it has printed.
func (e *Exec) Finish() (code int, errOut string) {
	e.stdin.Close()
	_ = e.cmd.Wait() // the exit code says how
	return e.cmd.ProcessState.ExitCode(), e.errOut.String()
}

// Call sends a request that must succeed to the control API.
func (e *Exec) Call(method, path, body string) string {
	e.t.Helper()
	status, response := testkit.HTTP(e.t, method, e.URL+"/v1"+path, body)
	if status != http.StatusOK {
		e.t.Fatalf("%s %s: got status %d, want 200: %s", method, path, status, response)
	}
	return response
}

// CopierFlags are the flags of a run for CheckCopier.
var CopierFlags = []string{"--brokers=3", "--topic=in:3", "--topic=out:3", "--set=offsets.topic.num.partitions=3"}

// CheckCopier kills each broker in turn, so that every leader and the coordinator are killed. A service in the
// group "copier" must meanwhile copy each value of the topic "in" to the same partition of "out", and commit.
func (e *Exec) CheckCopier() {
	e.t.Helper()
	e.Call("GET", "/wait?group=copier&state=Stable&assigned=3&timeout=2m", "")
	e.checkCopies("before")
	for id := 1; id <= 3; id++ {
		e.Call("POST", fmt.Sprintf("/brokers/%d/kill", id), "")
		e.checkCopies(fmt.Sprint("without-", id))
		e.Call("POST", fmt.Sprintf("/brokers/%d/start", id), "")
	}
}

// checkCopies writes a record to each partition, and waits for its copy and its commit.
func (e *Exec) checkCopies(value string) {
	e.t.Helper()
	var records []string
	for partition := range 3 {
		records = append(records, fmt.Sprintf(`{"partition": %d, "value": %q}`, partition, value))
	}
	e.Call("POST", "/topics/in/records", "["+strings.Join(records, ",")+"]")

	for partition := range 3 {
		e.Call("GET", fmt.Sprintf("/topics/out/records?partition=%d&contains=%s&count=1&timeout=2m", partition, value), "")
	}
	e.Call("GET", "/wait?group=copier&lag=0&timeout=2m", "")
}
