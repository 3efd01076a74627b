// Package scenarios runs a small service for each of eight clients under each scenario. The service with the matching
// bug must fail its ordinary test, and its correct twin must pass it without a warning.
//
// kbrokertest/billing_service_test.go describes the service. Here, each client has a program that hosts any number of
// instances, because starting a process for each would take most of the time. The program reads lines from its standard
// input, and exits when that is closed:
//
//	ID SERVERS PROTOCOL COMMITS BUGS    starts an instance
//	ID                                  stops it
//
// PROTOCOL is classic or consumer. COMMITS is manual for a service that buffers records and commits after it has
// handled them, or auto for one that handles each at once and leaves commits to the client's defaults. BUGS lists the
// scenarios whose bugs the instance has, separated by commas, or is none.
//
// KBROKER_SCENARIO_RUNS sets the number of runs of each pair; the default is 1.
package scenarios

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

const (
	// maxInstances is how many instances of a client's service run at the same time.
	maxInstances = 16
	// startTimeout is how long a service may take to join its group, which includes the start of its program.
	startTimeout = 2 * time.Minute
	// testTimeout is the timeout of the test's other waits. A service that has lost a record fails after this time.
	testTimeout = 15 * time.Second
)

// A group protocol, as the programs name it.
const classic, consumer = "classic", "consumer"

func TestJava(t *testing.T) {
	classpath := proc.Classpath(t, "../kafka.sh")
	h := startHost(t, nil, "java", "-Xmx1g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classpath,
		"Billing.java")
	h.testPairs(t, classic, consumer)
}

func TestLibrdkafka(t *testing.T) {
	startHost(t, nil, proc.Python(t), "billing.py", "librdkafka").testPairs(t, classic, consumer)
}

func TestKafkaPython(t *testing.T) {
	startPython(t, proc.KafkaPython, "kafka-python").testPairs(t, classic)
}
func TestAiokafka(t *testing.T) { startPython(t, proc.Aiokafka, "aiokafka").testPairs(t, classic) }
func TestFranzGo(t *testing.T)  { startGo(t, "franz-go").testPairs(t, classic, consumer) }
func TestSarama(t *testing.T)   { startGo(t, "sarama").testPairs(t, classic) }

func TestKafkaGo(t *testing.T) {
	h := startGo(t, "kafka-go")
	h.acksZero = true
	h.testPairs(t, classic)
}

func TestKafkaJS(t *testing.T) {
	startHost(t, []string{proc.NodePath(t, proc.KafkaJS)}, "node", "billing.mjs").testPairs(t, classic)
}

func startPython(t *testing.T, requirement, client string) *host {
	return startHost(t, []string{proc.PythonPath(t, requirement)}, proc.Python(t), "billing.py", client)
}

func startGo(t *testing.T, client string) *host {
	program := filepath.Join(t.TempDir(), "goservices")
	build := exec.CommandContext(t.Context(), "go", "build", "-C", "goservices", "-o", program, ".")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the services: %v\n%s", err, out)
	}
	return startHost(t, nil, program, client)
}

// host is a program that runs instances of the service.
type host struct {
	stdin  io.Writer
	lastID atomic.Int64
	// acksZero is set for a client whose default is acks=0. Only the bug of rejected-batch keeps that default.
	acksZero bool
}

func startHost(t *testing.T, env []string, command ...string) *host {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Env = append(os.Environ(), env...)
	var output testkit.Output
	cmd.Stdout = &output
	cmd.Stderr = &output
	stdin := testkit.Must(cmd.StdinPipe())
	testkit.Check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the test has killed it
		if t.Failed() {
			t.Logf("%s printed:\n%s", command[0], output.String())
		}
	})
	return &host{stdin: stdin}
}

// run is one run of the service's test.
type run struct {
	brokers           int
	protocol, commits string
	scenario          string // empty for none
	bugs              []string
	// late is set if the scenario starts after the service.
	late bool
	// symptom is a part of the expected failure, or empty if the test must pass.
	symptom string
}

func (r run) bugList() string { return cmp.Or(strings.Join(r.bugs, ","), "none") }

var symptoms = map[string]string{
	kbrokertest.Redelivery:    "invoices for 3 orders",
	kbrokertest.Rebalance:     "after " + testTimeout.String(),
	kbrokertest.OffsetGaps:    "has 1 of 3 records",
	kbrokertest.LatePartition: "has 0 of 3 records",
	kbrokertest.RejectedBatch: "of 3 records", // with acks=0, the following batches may be lost too
}

// runsOf lists the runs of one round. Successive rounds alternate between one broker and a cluster, and between a
// scenario that starts before the service and one that starts after it.
func runsOf(round int, protocol string) (runs []run) {
	scenarios := []string{kbrokertest.Redelivery, kbrokertest.Rebalance, kbrokertest.OffsetGaps,
		kbrokertest.LatePartition, kbrokertest.RejectedBatch}
	for i, s := range scenarios {
		runs = append(runs,
			run{commits: "manual", scenario: s, bugs: scenarios[i : i+1], symptom: symptoms[s]},
			run{commits: "manual", scenario: s})
	}
	runs = append(runs,
		run{commits: "auto", scenario: kbrokertest.Redelivery, bugs: scenarios[:1], symptom: symptoms[scenarios[0]]},
		run{commits: "auto", scenario: kbrokertest.Redelivery},
		run{commits: "auto", scenario: kbrokertest.Rebalance},
		// The bugs pass without a scenario. That of late-partition is then a race, so it is omitted.
		run{commits: "manual", bugs: slices.Concat(scenarios[:3], scenarios[4:])})
	for i := range runs {
		runs[i].protocol = protocol
		runs[i].brokers = 1 + 2*((round+i+i/2)%2)
		runs[i].late = (round/2+i)%2 == 1
	}
	return runs
}

func (h *host) testPairs(t *testing.T, protocols ...string) {
	rounds := testkit.Must(strconv.Atoi(cmp.Or(os.Getenv("KBROKER_SCENARIO_RUNS"), "1")))
	// The runs mostly wait, so more of them run at once than t.Parallel would allow.
	var running sync.WaitGroup
	slots := make(chan struct{}, maxInstances)
	for round := range rounds {
		for _, protocol := range protocols {
			for _, r := range runsOf(round, protocol) {
				slots <- struct{}{}
				running.Go(func() {
					defer func() { <-slots }()
					name := fmt.Sprintf("%s/%s/%s/bugs=%s/brokers=%d", protocol, r.commits, cmp.Or(r.scenario, "none"),
						r.bugList(), r.brokers)
					t.Run(name, func(t *testing.T) { h.test(t, r) })
				})
			}
		}
	}
	running.Wait()
}

func (h *host) test(t *testing.T, r run) {
	b, servers := startBrokers(t, r.brokers)
	scenario := kbrokertest.Scenario{Name: r.scenario}
	if r.commits == "auto" && r.scenario == kbrokertest.Redelivery {
		// Some clients commit after each record or batch, and a customer that is delivered again does no harm.
		scenario.Topic = "orders"
	}
	if r.scenario != "" && !r.late {
		b.StartScenario(t, scenario)
	}
	id := h.lastID.Add(1)
	testkit.Must(fmt.Fprintln(h.stdin, id, servers, r.protocol, r.commits, r.bugList()))
	defer func() {
		_, _ = fmt.Fprintln(h.stdin, id) // if the program has exited, the test has failed already
		// Let it leave its group while the brokers still run. A client that doesn't is no concern of this test.
		failureOf(t, func(t testing.TB) { b.Wait(t, kbrokertest.Group("billing").Members(0)) })
	}()
	b.Wait(t, kbrokertest.Group("billing").Stable().Assigned(2), kbrokertest.Within(startTimeout))
	if r.scenario != "" && r.late {
		b.StartScenario(t, scenario)
	}

	failure := failureOf(t, func(t testing.TB) { testBilling(t, b) })
	if (failure == "") != (r.symptom == "") || !strings.Contains(failure, r.symptom) {
		t.Errorf("the service's test failed with %q, want %q", failure, r.symptom)
	}
	for _, s := range b.Scenarios(t) {
		if !s.TookEffect || s.InProgress || r.symptom == "" && strings.Contains(s.Summary, " within ") {
			t.Errorf("scenario: %+v", s)
		}
	}
	var kinds, want []string
	for _, w := range b.Warnings(t) {
		kinds = append(kinds, w.Kind)
	}
	if h.acksZero && slices.Contains(r.bugs, kbrokertest.RejectedBatch) {
		want = []string{"acks-0"}
	}
	if !slices.Equal(kinds, want) {
		t.Errorf("warnings: %v, want %v", kinds, want)
	}
}

// starting lets one cluster start at a time, so that their elections don't compete for the CPU.
var starting sync.Mutex

func startBrokers(t *testing.T, n int) (_ *kbrokertest.Control, servers string) {
	starting.Lock()
	defer starting.Unlock()
	options := []kbrokertest.Option{kbrokertest.Topic("customers", 1), kbrokertest.Topic("orders", 1),
		kbrokertest.Topic("invoices", 1), kbrokertest.Set("offsets.topic.num.partitions", "3")}
	if n == 1 {
		b := kbrokertest.Start(t, options...)
		return b.Control, b.Addr()
	}
	// On a loaded machine, the defaults would move leaders and the controller in the middle of a run.
	c := kbrokertest.StartCluster(t, n, append(options, kbrokertest.Set("broker.session.timeout.ms", "30000"),
		kbrokertest.Set("controller.quorum.fetch.timeout.ms", "20000"))...)
	return c.Control, strings.Join(c.Addrs(), ",")
}

// testBilling is the service's ordinary test. It knows nothing of scenarios.
func testBilling(t testing.TB, b *kbrokertest.Control) {
	b.ProduceText(t, "customers", "ada")
	b.ProduceText(t, "orders", "ada:1", "ada:2", "ada:3")
	b.Wait(t, kbrokertest.Group("billing").CaughtUp(), kbrokertest.Within(testTimeout))
	invoices := b.FindRecords(t, kbrokertest.RecordFilter{Topic: "invoices", Count: 3, Timeout: testTimeout})
	if len(invoices) != 3 {
		t.Fatalf("%d invoices for 3 orders", len(invoices))
	}
}

// verdict catches the failure of a test.
type verdict struct {
	testing.TB
	failure string
}

func (v *verdict) Fatalf(format string, args ...any) {
	v.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// failureOf runs a test, and returns why it has failed, or "".
func failureOf(t *testing.T, test func(testing.TB)) string {
	v := &verdict{TB: t}
	var done sync.WaitGroup
	done.Go(func() { test(v) })
	done.Wait()
	return v.failure
}
