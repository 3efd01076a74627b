package sdk

import (
	"bufio"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// execArgs returns the arguments of "kbroker exec" on free ports.
func execArgs(args ...string) []string {
	return append([]string{"exec", "--listen=localhost:0", "--http=127.0.0.1:0"}, args...)
}

// checkUnderExec runs a program under kbroker exec that starts and resets three brokers:
//
//  1. one with the topic c, the flag --set=num.partitions=7, and the setup file at $SETUP;
//  2. one with the topic a:2;
//  3. one with the topic b.
//
// The program prints their URLs and KBROKER_URL, and waits for the end of its input.
func checkUnderExec(sh shell, program ...string) {
	t := sh.t
	t.Helper()
	sh = sh.with("KBROKER_BIN=", "SETUP="+inRepository(t, "sdk/testdata/setup.yaml"))
	cmd := sh.command(proc.Binary(t), append(execArgs("--topic=of-run:4", "--fail-on-warnings"), program...)...)
	errOut := new(testkit.Output)
	cmd.Stderr = errOut
	in := testkit.Must(cmd.StdinPipe())
	lines := bufio.NewScanner(testkit.Must(cmd.StdoutPipe()))
	testkit.Check(t, cmd.Start())

	var urls []string
	for len(urls) < 4 && lines.Scan() {
		urls = append(urls, lines.Text())
	}
	if len(urls) < 4 {
		t.Fatalf("%s printed %q, want four URLs: %v\n%s", program[0], urls, cmd.Wait(), errOut)
	}
	if urls[1] != urls[3] {
		t.Errorf("the first broker without flags is at %s, want the run's broker at %s", urls[1], urls[3])
	}
	for i, want := range []string{"c:7 of-run:4 rates:7", "a:2 of-run:4", "b:1 of-run:4"} {
		if got := topicsAt(t, urls[i]); got != want {
			t.Errorf("broker %d has the topics %q, want %q", i+1, got, want)
		}
	}

	in.Close()
	if err := cmd.Wait(); err != nil || errOut.String() != "" {
		t.Errorf("the run ended with the error %v, want none, and no notes:\n%s", err, errOut)
	}
}

// topicsAt lists a broker's topics as NAME:PARTITIONS.
func topicsAt(t *testing.T, url string) string {
	_, body := testkit.HTTP(t, "GET", url+"/v1/topics", "")
	var topics []struct {
		Name       string
		Partitions []any
	}
	testkit.Check(t, json.Unmarshal([]byte(body), &topics))

	var all []string
	for _, topic := range topics {
		all = append(all, fmt.Sprint(topic.Name, ":", len(topic.Partitions)))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// goModule returns a shell in a new module that uses sdk/go.
func goModule(t *testing.T) shell {
	sh := in(t, ".").with("GOWORK=off")
	sh.dir = t.TempDir()
	sh.write("go.mod", "module example\ngo 1.23\nrequire github.com/kbroker/kbroker/sdk/go v0.0.0\n"+
		"replace github.com/kbroker/kbroker/sdk/go => "+inRepository(t, "sdk/go"))
	return sh
}

// writeGoTest adds a package whose tests share a broker with the given options.
func (s shell) writeGoTest(name, options, body string) {
	s.write(name+"/a_test.go", fmt.Sprintf(`package %s
import ("os"; "os/exec"; "path/filepath"; "testing"; "time"; kbroker "github.com/kbroker/kbroker/sdk/go")
var kafka *kbroker.Kafka
var _ exec.Cmd
func TestMain(m *testing.M) { kbroker.Main(m, &kafka, %s) }
func Test(t *testing.T) { %s }

// meet waits until n packages have reached this step.
func meet(step string, n int) {
	os.WriteFile("../"+step+"-%[1]s", nil, 0o644)
	for files := []string{}; len(files) < n; files, _ = filepath.Glob("../" + step + "-*") { time.Sleep(10e6) }
}`, name, options, body))
}

// fails runs a command that must fail, and returns its output.
func (s shell) fails(name string, args ...string) string {
	s.t.Helper()
	out, err := s.command(name, args...).CombinedOutput()
	if err == nil {
		s.t.Errorf("%s %s succeeded, want a failure:\n%s", name, strings.Join(args, " "), out)
	}
	return string(out)
}

func TestGo_packages_under_exec_keep_their_records_flags_and_setup(t *testing.T) {
	t.Parallel()
	sh := goModule(t)
	// Each package in turn resets its broker and produces. Afterwards, all must still have their records.
	const body = `
		for turn := range 3 {
			if turn == %d { kafka.Clean(t); kafka.ProduceText(t, "orders", t.TempDir()) }
			meet("turn"+string(rune('0'+turn)), 3)
		}
		if got := kafka.Records(t, "orders", 1); filepath.Dir(string(got[0].Value)) != filepath.Dir(t.TempDir()) {
			t.Errorf("got the records of another package: %%v", got)
		}
		`
	sh.writeGoTest("one", `kbroker.Topics("orders")`, fmt.Sprintf(body, 0))
	sh.writeGoTest("two", `kbroker.Topics("orders")`, fmt.Sprintf(body, 1))
	sh.write("three/kafka.yaml", "topics: [{name: rates, records: [{value: seeded}]}]")
	sh.writeGoTest("three",
		`kbroker.Topics("orders"), kbroker.Setup("kafka.yaml"), kbroker.Flags("--set=num.partitions=7")`,
		fmt.Sprintf(body, 2)+`kafka.Records(t, "rates", 1)
		var topic struct{ Partitions []any }
		if kafka.Call(t, "GET", "/topics/orders", nil, &topic); len(topic.Partitions) != 7 { t.Error("lost the flag") }`)

	sh.with("KBROKER_BIN=").run(proc.Binary(t),
		execArgs("--fail-on-warnings", "go", "test", "-p=3", "-timeout=2m", "./...")...)
}

func TestGo_packages_take_turns_with_the_broker_of_exec(t *testing.T) {
	t.Parallel()
	sh := goModule(t)
	for _, name := range []string{"one", "two"} {
		sh.writeGoTest(name, `kbroker.Topics("orders")`, `
			if want := os.Getenv("KAFKA_BROKERS"); kafka.Bootstrap() != want {
				t.Errorf("got %s, want %s", kafka.Bootstrap(), want)
			}
			kafka.ProduceText(t, "orders", "five")
			if got := kafka.Records(t, "orders", 1); len(got) != 1 { t.Errorf("got %d records, want 1", len(got)) }`)
	}
	sh.run(proc.Binary(t), execArgs("go", "test", "-p=1", "./...")...)
}

func TestGo_a_scenario_without_effect_fails_a_strict_run(t *testing.T) {
	t.Parallel()
	sh := goModule(t).with("KBROKER_SCENARIO=offset-gaps")
	const produces = `kafka.Clean(t); kafka.ProduceText(t, "orders", "five", "six")
		consumer := exec.Command(os.Getenv("KBROKER_BIN"), "consume", "orders", "--broker", kafka.Bootstrap())
		if out, err := consumer.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}`
	sh.writeGoTest("idle", `kbroker.Topics("orders")`, "kafka.Clean(t)")
	sh.writeGoTest("borrows", `kbroker.Topics("orders")`, produces)
	sh.writeGoTest("own", `kbroker.Topics("orders"), kbroker.Flags("--set=num.partitions=1")`, produces)

	strict := func(name string) []string { return execArgs("--fail-on-warnings", "go", "test", "./"+name) }
	contains(t, sh.fails(proc.Binary(t), strict("idle")...), "failing because the scenario had no effect")
	sh.run(proc.Binary(t), strict("borrows")...)
	sh.run(proc.Binary(t), strict("own")...)
}

func TestGo_warnings_of_any_package_fail_a_strict_run(t *testing.T) {
	t.Parallel()
	sh := goModule(t)
	const withoutAcks = `
		cmd := exec.Command("sh", "-c", "echo five | $KBROKER_BIN kafka-console-producer --topic orders "+
			"--producer-property acks=0 --bootstrap-server "+kafka.Bootstrap())
		cmd.Run()
		kafka.Records(t, "orders", 1)`
	sh.writeGoTest("borrows", `kbroker.Topics("orders")`, withoutAcks)
	sh.writeGoTest("own", `kbroker.Topics("orders"), kbroker.Flags("--set=num.partitions=1")`, withoutAcks)
	sh.writeGoTest("resets", `kbroker.Topics("orders")`, "kafka.Clean(t)")
	contains(t, sh.fails(proc.Binary(t), execArgs("--fail-on-warnings", "go", "test", "-p=1", "./...")...),
		"warning: acks-0", "failing because of 2 warnings")
}

func TestGo_packages_leave_the_broker_of_exec_alone_without_its_URL(t *testing.T) {
	t.Parallel()
	sh := goModule(t)
	sh.writeGoTest("one", `kbroker.Topics("orders")`,
		`if kafka.Bootstrap() == os.Getenv("KAFKA_BROKERS") { t.Error("got the run's broker, want another") }`)
	sh.run(proc.Binary(t), execArgs("--unset=KBROKER_URL", "--fail-on-warnings", "go", "test", "./...")...)
}

func TestGo_results_are_cached_only_for_the_same_broker(t *testing.T) {
	t.Parallel()
	sh := goModule(t)
	sh.write("shared/kafka.yaml", "topics: [{name: a}]")
	sh.writeGoTest("shared", `kbroker.Setup("kafka.yaml")`, "kafka.Addrs()")
	sh.writeGoTest("byexec", `kbroker.Topics("a")`, "kafka.Addrs()")
	sh.write("plain/a_test.go", "package plain\nimport \"testing\"\nfunc Test(*testing.T) {}")
	expectRun := func(after, out string) {
		t.Helper()
		if strings.Contains(out, "(cached)") {
			t.Errorf("after %s, the tests didn't run: %s", after, out)
		}
	}

	sh.run("go", "test", "./...")
	contains(t, sh.run("go", "test", "./shared"), "(cached)")
	for _, variable := range []string{"KBROKER_KAFKA_VERSION=2.8", "KBROKER_SCENARIO=rebalance",
		"KBROKER_FAIL_ON_WARNINGS=true"} {
		expectRun(variable, sh.with(variable).run("go", "test", "./shared"))
	}
	sh.write("shared/kafka.yaml", "topics: [{name: renamed}]")
	expectRun("a change of the setup file", sh.run("go", "test", "./shared"))

	for range 2 {
		expectRun("an earlier run", sh.run(proc.Binary(t), execArgs("--kafka-version=2.8", "go", "test", "./byexec")...))
	}
	contains(t, sh.fails(proc.Binary(t), execArgs("--fail-on-warnings", "go", "test", "./plain")...),
		"(cached)", "pass -count=1", "nothing used the broker")
}
