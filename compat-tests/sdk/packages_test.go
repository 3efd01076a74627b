package sdk

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
)

func TestPython(t *testing.T) {
	t.Parallel()
	sh := in(t, "sdk/python", "python3").with("PYTEST_PLUGINS=kbroker.plugin",
		"PYTHONDONTWRITEBYTECODE=", "PYTHONPYCACHEPREFIX="+inRepository(t, ".cache/sdk-python/bytecode"), // for pytester
		"PYTHONPATH="+inRepository(t, "sdk/python/src")+":"+inRepository(t, "sdk/python/examples"))
	sh.run("../setup.sh", "python")
	python := inRepository(t, ".cache/sdk-python/bin/python")
	contains(t, sh.run(python, "-m", "pytest", "-n", "2", "examples"), "14 passed")
	if testing.Short() {
		return
	}

	sh.run(python, "-m", "pytest", "-n", "3", "-W", "error::ResourceWarning", "tests")
	killed(sh, python, "-c", `import kbroker, sys
kafka = kbroker.start()
cluster = kafka.cluster(3)
print(kafka.url, flush=True)
sys.stdin.read()`)
	t.Run("under exec", func(t *testing.T) { checkPythonUnderExec(sh.in(t), python) })
	t.Run("pytest 8", func(t *testing.T) { checkPytest8(sh.in(t), python) })
}

// checkPytest8 runs the tests that depend on the order of pytest's hooks. In that release, subtests need a plugin.
func checkPytest8(sh shell, python string) {
	dir := sh.t.TempDir()
	sh.run(python, "-m", "pip", "install", "--no-deps", "--target", dir, "pytest==8.4.2", "pytest-subtests==0.14.2",
		"attrs==25.3.0")
	out := sh.with("PYTHONPATH="+dir+":"+inRepository(sh.t, "sdk/python/src")).run(python, "-m", "pytest", "tests",
		"-k", "all_subtests or which_fixture_to_set_up_first")
	contains(sh.t, out, "pytest-8.4.2", "4 passed")
}

func checkPythonUnderExec(sh shell, python string) {
	checkUnderExec(sh, python, "-c", `import kbroker, os, sys
with_flags = kbroker.start("c", flags=["--set=num.partitions=7"], setup=os.environ["SETUP"])
for kafka in with_flags, kbroker.start("a:2"), kbroker.start("b"):
    kafka.clean()
    print(kafka.url)
print(os.environ["KBROKER_URL"], flush=True)
sys.stdin.read()`)
	contains(sh.t, sh.run(proc.Binary(sh.t), execArgs(python, "-m", "pytest", "-n", "2", "examples")...), "14 passed")

	// A project's own marker "kafka" resets nothing.
	sh.dir = sh.t.TempDir()
	sh.write("test_marked.py", `import os, pytest, subprocess
pytestmark = pytest.mark.kafka
def cli(*args): return subprocess.check_output([os.environ["KBROKER_BIN"], *args], text=True)
def test_creates(): cli("topic", "create", "orders")
def test_finds(): assert "orders" in cli("topic", "list")`)
	contains(sh.t, sh.run(proc.Binary(sh.t), execArgs(python, "-m", "pytest")...), "2 passed")
}

func TestNode(t *testing.T) {
	t.Parallel()
	sh := in(t, "sdk/node/examples", "npm")
	sh.run("../../setup.sh", "node")
	contains(t, sh.run("node", "--test", "--test-reporter=tap", "build/billing.test.js"), "# pass 14")
	if testing.Short() {
		return
	}

	contains(t, sh.run("node", "--test", "--test-reporter=tap", "build/lifecycle.test.js"), "# pass 10")
	contains(t, sh.run("node", "--test", "--test-reporter=tap", "build/scenarios.test.js"), "# pass 7")
	contains(t, sh.run("node", "--test", "--test-reporter=tap", "build/mocks.test.js"), "# pass 1")
	for script, count := range map[string]string{"test:package": "1 of 4", "test:jest": "4 of 4",
		"test:vitest": "4 of 4"} {
		contains(t, sh.with("KBROKER_SCENARIO=offset-gaps").run("npm", "run", script), count+" scenarios took effect")
	}
	// Under each runner one test fails on purpose, and the others pass.
	for script, summary := range map[string]string{"test:package": "# pass 5\n# fail 1\n",
		"test:jest": "1 failed, 4 passed", "test:vitest": "1 failed | 4 passed"} {
		out, _ := sh.with("SHOW_REPORT=1").command("npm", "run", script).CombinedOutput()
		contains(t, string(out), summary, "after 1ms: group billing has no assignment or offsets yet")
		_, report, _ := strings.Cut(string(out), "kbroker:")
		contains(t, report, "NOT_ENOUGH_REPLICAS")
	}
	killed(sh, "node", "--input-type=module", "-e", `import { startKbroker } from "kbroker";
const kafka = await startKbroker();
await kafka.cluster({ brokers: 3 });
console.log(kafka.url);
process.stdin.resume();`)
	t.Run("npx", func(t *testing.T) { checkInterruptOfNpx(sh.in(t)) })
	t.Run("under exec", func(t *testing.T) { checkNodeUnderExec(sh.in(t)) })
}

func checkNodeUnderExec(sh shell) {
	checkUnderExec(sh, "node", "--input-type=module", "-e", `import { startKbroker } from "kbroker";
const withFlags = { topics: ["c"], flags: ["--set=num.partitions=7"], setup: process.env.SETUP };
for (const options of [withFlags, { topics: ["a:2"] }, { topics: ["b"] }]) {
  const kafka = await startKbroker(options);
  await kafka.reset();
  console.log(kafka.url);
}
console.log(process.env.KBROKER_URL);
process.stdin.resume();`)
	contains(sh.t, sh.run(proc.Binary(sh.t), execArgs("node", "--test", "--test-reporter=tap",
		"build/billing.test.js", "build/lifecycle.test.js")...), "# pass 24")
}

// checkInterruptOfNpx checks that the command kbroker outlives Ctrl-C, and passes it on except on Windows, where that
// would kill the broker. It also dies of SIGINT if the binary does.
func checkInterruptOfNpx(sh shell) {
	dir := sh.t.TempDir()
	sh.run("bash", "-ec", `cp -R ../lib "$0"; mkdir "$0/bin"; cd "$0/bin"
		ln -s "$KBROKER_BIN" kbroker; ln -s "$KBROKER_BIN" kbroker.exe`, dir)
	sh.dir = dir
	for platform, want := range map[string]string{"linux": "handled: true, sent: 1", "win32": "handled: true, sent: 0"} {
		contains(sh.t, sh.with("PLATFORM="+platform).run("node", "-e", `let sent = 0;
require("node:child_process").ChildProcess.prototype.kill = () => sent++;
Object.defineProperty(process, "platform", { value: process.env.PLATFORM });
process.argv = ["node", "kbroker", "version"];
require("./lib/cli.js");
console.log("handled: " + process.emit("SIGINT") + ", sent: " + sent);`), want, "format version")
	}

	cmd := sh.command("node", append([]string{"lib/cli.js"}, execArgs("sh", "-c", "kill -INT $$")...)...)
	if out, _ := cmd.CombinedOutput(); cmd.ProcessState.String() != "signal: interrupt" {
		sh.t.Errorf("after its command died of SIGINT, npx ended with %q, want the signal:\n%s", cmd.ProcessState, out)
	}
}

func TestGo(t *testing.T) {
	t.Parallel()
	sh := in(t, "sdk/go")
	if modules := sh.run("go", "list", "-m", "all"); strings.Count(modules, "\n") != 1 {
		t.Errorf("the module needs others:\n%s", modules)
	}
	sh.run("go", "test", "-count=1", ".")
	if testing.Short() {
		return
	}

	sh.run("go", "-C", "examples", "test", "-count=1", ".")
	program := t.TempDir() + "/killed"
	sh.run("go", "build", "-o", program, "./testdata/killed")
	killed(sh, program)
}
