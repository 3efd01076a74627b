package sdk

import (
	"regexp"
	"strings"
	"testing"
)

// These tests aren't parallel, because TestNode compiles into the same directories.

func TestNode_concurrent_tests_fail_if_they_share_records(t *testing.T) {
	if testing.Short() {
		t.Skip("it isn't the main example")
	}
	sh := in(t, "sdk/node/examples", "npm")
	sh.run("../../setup.sh", "node")
	for _, runner := range []struct {
		command          string
		passing, failing string // the marks of its tests
		passed, failed   int
	}{
		{"node --test --test-reporter=tap build/node_concurrent.test.js", `^ *ok \d+ -`, `^ *not ok \d+ -`, 16, 7},
		{"npx vitest run --reporter=verbose --dir build vitest_concurrent", `✓.* >`, `×.* >`, 4, 2},
		{"npx jest --verbose --rootDir build --testRegex jest_concurrent.test.cjs$ --transform {}", `✓`, `✕`, 3, 2},
	} {
		args := strings.Fields(runner.command)
		out := sh.fails(args[0], args[1:]...)
		count := func(pattern string) int { return len(regexp.MustCompile("(?m)"+pattern).FindAllString(out, -1)) }
		passed, failed := count(runner.passing+" passes: "), count(runner.failing+" fails: ")
		if passed != runner.passed || failed != runner.failed {
			t.Errorf("%s: %d tests have passed and %d have failed as their names say, want %d and %d:\n%s",
				runner.command, passed, failed, runner.passed, runner.failed, out)
		}
		contains(t, out, "kafka.cluster()", "kafka.keepData()")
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
