package clientsuites

import (
	"encoding/json"
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var (
	only    = flag.String("only", "^Test", "run only the suite's tests that match this regular expression")
	onKafka = flag.Bool("on-kafka", false, "start Apache Kafka instead of kbroker")
	retries = flag.Int("retries", 2, "how often a test with an unexpected result is retried")
)

const (
	// suiteTimeout ends a test program that hangs.
	suiteTimeout = "20m"
	// parallelTests exceeds the number of processors, because the tests mostly wait.
	parallelTests = "10"
	// reportedBytes is how much of a test's output is reported with an unexpected result.
	reportedBytes = 32 << 10
)

// goCommand runs the go command in a directory, and returns its standard output.
func goCommand(t *testing.T, dir string, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Stderr = dir, t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// download downloads MODULE@VERSION, and returns its directory.
func download(t *testing.T, module string) string {
	t.Helper()
	var downloaded struct{ Dir string }
	testkit.Check(t, json.Unmarshal(goCommand(t, t.TempDir(), "mod", "download", "-json", module), &downloaded))
	return downloaded.Dir
}

// buildSuite compiles the tests of a module's packages. Each becomes a program NAME.test, beside a link NAME.test.dir
// to the package's directory, in which the tests expect to run.
func buildSuite(t *testing.T, programs, module, tags string, packages ...string) {
	t.Helper()
	root := download(t, module)
	// The module's directory is read-only, and the go command has to update the Go version in kafka-go's go.mod.
	writable := t.TempDir()
	for _, name := range []string{"/go.mod", "/go.sum"} {
		testkit.WriteFile(t, writable+name, testkit.ReadFile(t, root+name))
	}

	for _, pkg := range packages {
		dir := filepath.Join(root, pkg)
		program := filepath.Join(programs, filepath.Base(dir)+".test")
		goCommand(t, dir, "test", "-c", "-vet=off", "-mod=mod", "-modfile="+writable+"/go.mod", "-tags="+tags, "-o", program)
		testkit.Check(t, os.Symlink(dir, program+".dir"))
	}
}

// testProgram is the compiled tests of one package.
type testProgram struct {
	path     string
	env      []string // its whole environment
	expected expectedFailures
}

func (p testProgram) output(t *testing.T, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), p.path, args...)
	cmd.Dir, cmd.Env = p.path+".dir", p.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

var testName = regexp.MustCompile(`(?m)^Test\w*$`)

// list returns the top-level tests that -only selects.
func (p testProgram) list(t *testing.T) []string {
	out, err := p.output(t, "-test.list="+*only)
	if err != nil {
		t.Fatalf("listing the tests of %s: %v\n%s", p.path, err, out)
	}
	return testName.FindAllString(out, -1)
}

// run runs top-level tests, and returns a result for each. If a test panics, the rest run in a new process.
func (p testProgram) run(t *testing.T, tests ...string) map[string]result {
	results := map[string]result{}
	for len(tests) > 0 {
		out, err := p.output(t, "-test.v", "-test.timeout="+suiteTimeout, "-test.parallel="+parallelTests,
			"-test.skip="+p.expected.skipPattern(), "-test.run=^("+strings.Join(tests, "|")+")$")
		started := parseResults(out)
		if len(started) == 0 {
			t.Fatalf("%s ran no test: %v\n%s", p.path, err, out)
		}
		maps.Copy(results, started)
		tests = slices.DeleteFunc(slices.Clone(tests), func(name string) bool { return results[name].outcome != "" })
	}
	return results
}

// runSuite runs the programs of buildSuite, and compares their results with a list of expected failures. mustPass names
// a test that needs a broker: a suite that skips it proves nothing.
func runSuite(t *testing.T, programs string, env []string, listFile, mustPass string) {
	expected, err := parseExpectedFailures(testkit.ReadFile(t, listFile), *onKafka)
	testkit.Check(t, err)

	byOutcome := map[outcome][]string{}
	for _, path := range testkit.Must(filepath.Glob(programs + "/*.test")) {
		program := testProgram{path, env, expected}
		tests := program.list(t)
		results := program.run(t, tests...)
		for _, name := range tests {
			last := program.check(t, name, results[name])
			byOutcome[last] = append(byOutcome[last], name)
		}
	}

	for _, o := range []outcome{failed, skipped} {
		t.Logf("%s: %d tests %v", o, len(byOutcome[o]), byOutcome[o])
	}
	t.Logf("%s: %d tests", passed, len(byOutcome[passed]))
	if regexp.MustCompile(*only).MatchString(mustPass) && !slices.Contains(byOutcome[passed], mustPass) {
		t.Errorf("%s isn't among the tests that passed", mustPass)
	}
}

// check retries a test until its result is the expected one, and fails if it never is. It returns the last outcome.
func (p testProgram) check(t *testing.T, name string, r result) outcome {
	for retry := 0; ; retry++ {
		surprises := p.expected.surprises(name, r)
		if len(surprises) == 0 {
			return r.outcome
		}
		report := strings.Join(surprises, "\n") + "\n" + r.output[max(0, len(r.output)-reportedBytes):]
		if retry == *retries {
			t.Error(report)
			return r.outcome
		}
		t.Log("retrying:", report)
		r = p.run(t, name)[name]
	}
}
