package sdk

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// These tests aren't parallel, because TestNode compiles into the same directories.

// runner runs tests whose names start with "passes" or "fails".
type runner struct {
	command          string
	passing, failing string // the marks of its tests
	passed, failed   int
}

var jest = runner{"npx jest --verbose --rootDir build --testRegex jest_concurrent.test.cjs$ --transform {}",
	`✓`, `✕`, 5, 2}

func (r runner) check(sh shell) {
	sh.t.Helper()
	args := strings.Fields(r.command)
	out := sh.fails(args[0], args[1:]...)
	count := func(pattern string) int { return len(regexp.MustCompile("(?m)"+pattern).FindAllString(out, -1)) }
	passed, failed := count(r.passing+" passes: "), count(r.failing+" fails: ")
	if passed != r.passed || failed != r.failed {
		sh.t.Errorf("%s: %d tests have passed and %d have failed as their names say, want %d and %d:\n%s",
			r.command, passed, failed, r.passed, r.failed, out)
	}
	contains(sh.t, out, "kafka.cluster()", "kafka.keepData()")
}

func TestNode_concurrent_tests_fail_if_they_share_records(t *testing.T) {
	if testing.Short() {
		t.Skip("it isn't the main example")
	}
	sh := in(t, "sdk/node/examples", "npm")
	sh.run("../../setup.sh", "node")
	for _, r := range []runner{
		{"node --test --test-reporter=tap build/node_concurrent.test.js", `^ *ok \d+ -`, `^ *not ok \d+ -`, 16, 7},
		{"npx vitest run --reporter=verbose --dir build vitest_concurrent", `✓.* >`, `×.* >`, 4, 2},
		jest,
	} {
		r.check(sh)
	}
}

// These releases don't say whether a test is concurrent, and a timer keeps the name of the test that has started it.
func TestNode_earlier_releases_of_Jest_fail_only_concurrent_tests(t *testing.T) {
	if testing.Short() {
		t.Skip("it isn't the main example")
	}
	sh := in(t, "sdk/node/examples", "npm")
	sh.run("../../setup.sh", "node")
	for _, version := range []string{"30.2.0", "30.3.0", "30.4.2"} {
		t.Run(version, func(t *testing.T) {
			project := sh.in(t)
			project.dir = t.TempDir()
			project.write("package.json", "{}")
			project.write("build/jest_concurrent.test.cjs",
				testkit.ReadFile(t, filepath.Join(sh.dir, "build/jest_concurrent.test.cjs")))
			project.run("npm", "install", "--ignore-scripts", "--no-audit", "--no-fund", "jest@"+version)
			project.run("ln", "-s", inRepository(t, "sdk/node"), "node_modules/kbroker")
			jest.check(project)
		})
	}
}

func TestNode_globalSetup_of_the_README_stops_the_previous_runs_broker(t *testing.T) {
	if testing.Short() {
		t.Skip("it isn't the main example")
	}
	sh := in(t, "sdk/node/examples", "npm")
	sh.run("../../setup.sh", "node")
	var setup string
	for _, block := range codeBlocks(t, "node", "js") {
		if strings.HasPrefix(block, "module.exports") {
			setup = block
		}
	}
	// In watch mode, Jest calls the function before each run, in the same process.
	contains(t, sh.run("node", "--input-type=commonjs", "-e", setup+`
const globalSetup = module.exports;
globalSetup().then(async () => {
  const [host, port] = process.env.KAFKA_BROKERS.split(":");
  const first = require("node:net").connect(port, host).on("error", () => {}).resume();
  await require("node:events").once(first, "connect");
  const hang = setTimeout(() => first.removeAllListeners("close").destroy(), 10_000);
  first.on("close", () => (clearTimeout(hang), console.log("the first broker has stopped")));
  await globalSetup();
});`), "the first broker has stopped")
}
