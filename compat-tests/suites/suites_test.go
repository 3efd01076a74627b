// Package suites runs the generated test suites of package suitegen with the services of other clients, in real time.
//
// Each client has a program that runs services until its standard input closes. Its arguments are the bootstrap
// servers, "own" or "default" for the client IDs, and the kinds of the services. For each line of input, which names a
// kind, it prints "handled" and the values that this service has handled since the last such line.
//
// To try other suites with one client: go test ./compat-tests/suites -run /Sarama -seed 10 -seeds 4
package suites

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/testutil/suitegen"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed")
	seeds     = flag.Uint64("seeds", 1, "the number of suites for each client and number of brokers")
)

func TestMain(m *testing.M) { proc.Main(m) }

var clients = []struct {
	name string
	// install returns the command of the client's program.
	install func(*testing.T) []string
	// kinds lists its services besides suitegen.Classic.
	kinds []suitegen.Kind
}{
	{"Java", java, []suitegen.Kind{suitegen.Copier, suitegen.Consumer, suitegen.Share, suitegen.Streams, suitegen.Reader}},
	{"librdkafka", librdkafka, []suitegen.Kind{suitegen.Copier, suitegen.Consumer, suitegen.Share, suitegen.Reader}},
	{"KafkaJS", kafkaJS, []suitegen.Kind{suitegen.Copier}},
	{"Sarama", goProgram("sarama"), []suitegen.Kind{suitegen.Copier, suitegen.Reader}},
	{"kafka-go", goProgram("kafka-go"), []suitegen.Kind{suitegen.Reader}},
	{"kafka-python", purePython("kafka", proc.KafkaPython), nil},
	{"aiokafka", purePython("aiokafka", proc.Aiokafka), nil},
}

func TestSuites_pass_whatever_ran_before(t *testing.T) {
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			command := c.install(t)
			kinds := append([]suitegen.Kind{suitegen.Classic}, c.kinds...)
			for n := range *seeds {
				// Only even seeds have a reader, so each client gets a suite with one and a suite without.
				for i, brokers := range []int{1, 3} {
					seed := *firstSeed + n + uint64(i)
					t.Run(fmt.Sprintf("%d_brokers/seed_%d", brokers, seed), func(t *testing.T) {
						t.Parallel()
						repeatIfDeadlocked(t, func(a *attempt) { a.run(suitegen.Generate(seed, brokers, kinds...), command) })
					})
				}
			}
		})
	}
}

// shortHeartbeats shortens each test that removes a member. The programs do the same for classic groups.
var shortHeartbeats = map[string]string{
	"group.consumer.heartbeat.interval.ms": "1000", "group.consumer.min.heartbeat.interval.ms": "1000",
	"group.share.heartbeat.interval.ms": "1000", "group.share.min.heartbeat.interval.ms": "1000",
	"group.streams.heartbeat.interval.ms": "1000", "group.streams.min.heartbeat.interval.ms": "1000",
}

func (a *attempt) run(p suitegen.Plan, command []string) {
	servers, url := startBrokers(a.T, p.Brokers)
	api := func(method, path, body string) (int, string) { return testkit.HTTP(a.T, method, url+path, body) }
	args := []string{servers, "default"}
	if p.OwnClientIDs {
		args[1] = "own"
	}
	for _, k := range p.Services {
		args = append(args, string(k))
	}
	p.Run(a, api, func() suitegen.Handled { return a.startServices(command, args) })
}

// startBrokers returns the bootstrap servers and the URL of the control API. One broker is a standalone broker.
func startBrokers(t *testing.T, n int) (servers, url string) {
	args := []string{"--data-dir", "memory:"}
	for name, value := range shortHeartbeats {
		args = append(args, "--set", name+"="+value)
	}
	b := proc.Start(t, args...)
	host := "http://" + b.HTTP
	if n == 1 {
		return b.Addr, host + "/v1"
	}

	request := testkit.Must(json.Marshal(control.ClusterRequest{Brokers: n, Config: shortHeartbeats}))
	status, response := testkit.HTTP(t, http.MethodPost, host+"/v1/clusters", string(request))
	var cluster control.ClusterInfo
	if err := json.Unmarshal([]byte(response), &cluster); err != nil || status != http.StatusOK {
		t.Fatalf("creating a cluster: got HTTP %d %s, %v, want 200 and its description", status, response, err)
	}
	return cluster.Bootstrap, host + cluster.Control
}

// shownLogBytes is how much of a program's log a failed test shows.
const shownLogBytes = 4000

func (a *attempt) startServices(command, args []string) suitegen.Handled {
	t := a.T
	cmd := exec.CommandContext(t.Context(), command[0], append(command[1:len(command):len(command)], args...)...)
	var log testkit.Output
	cmd.Stderr = &log
	cmd.Env = append(cmd.Environ(), "TMPDIR="+t.TempDir())
	stdin, stdout := testkit.Must(cmd.StdinPipe()), bufio.NewScanner(testkit.Must(cmd.StdoutPipe()))
	testkit.Check(t, cmd.Start())
	a.pid = cmd.Process.Pid
	t.Cleanup(func() {
		cmd.Wait()
		if text := log.String(); t.Failed() {
			t.Logf("the end of the services' log:\n%s", text[max(0, len(text)-shownLogBytes):])
		}
	})

	return func(k suitegen.Kind) []string {
		fmt.Fprintln(stdin, k)
		for stdout.Scan() {
			if values, ok := strings.CutPrefix(stdout.Text(), "handled"); ok {
				return strings.Fields(values)
			}
		}
		t.Fatal("the services have exited")
		return nil
	}
}

func java(t *testing.T) []string { return proc.JavaProgram(t, "../kafka.sh", "Services.java") }

func librdkafka(t *testing.T) []string { return []string{proc.Python(t), "librdkafka.py"} }

func kafkaJS(t *testing.T) []string {
	return []string{"env", proc.NodePath(t, proc.KafkaJS), "node", "services.mjs"}
}

func goProgram(name string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		// Go doesn't link a program again if it is up to date.
		program := testkit.Must(filepath.Abs("../../.cache/suites/" + name))
		proc.Run(t, "go", "build", "-C", "goservices", "-buildvcs=false", "-o", program, "./"+name)
		return []string{program}
	}
}

func purePython(module, requirement string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		// env would take the interpreter for a variable, because its path has an equals sign.
		return []string{"env", proc.PythonPath(t, requirement), "sh", "-c", `exec "$0" "$@"`, proc.Python(t),
			"pure_python.py", module}
	}
}
