package sdk

import (
	"strings"
	"testing"
)

func TestPython(t *testing.T) {
	t.Parallel()
	sh := in(t, "sdk/python", "python3").with("PYTEST_PLUGINS=kbroker.plugin",
		"PYTHONDONTWRITEBYTECODE=", "PYTHONPYCACHEPREFIX="+inRepository(t, ".cache/sdk-python/bytecode"), // for pytester
		"PYTHONPATH="+inRepository(t, "sdk/python/src")+":"+inRepository(t, "sdk/python/examples"))
	sh.run("../setup.sh", "python")
	python := inRepository(t, ".cache/sdk-python/bin/python")
	contains(t, sh.run(python, "-m", "pytest", "-n", "2", "examples"), "14 passed")
	sh.run(python, "-m", "pytest", "-n", "3", "-W", "error::ResourceWarning", "tests")
	killed(sh, python, "-c", `import kbroker, sys
kafka = kbroker.start()
cluster = kafka.cluster(3)
print(kafka.url, flush=True)
sys.stdin.read()`)
}

func TestNode(t *testing.T) {
	t.Parallel()
	sh := in(t, "sdk/node/examples", "npm")
	sh.run("../../setup.sh", "node")
	contains(t, sh.run("node", "--test", "--test-reporter=tap", "build/billing.test.js"), "# pass 14")
	contains(t, sh.run("node", "--test", "--test-reporter=tap", "build/lifecycle.test.js"), "# pass 9")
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
	checkInterruptOfNpx(sh)
}

// checkInterruptOfNpx checks that the command kbroker outlives Ctrl-C, and passes it on except on Windows, where that
// would kill the broker.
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
}

func TestJava(t *testing.T) {
	t.Parallel()
	sh := in(t, "sdk/java", "mvn", "java")
	contains(t, sh.run("mvn", "--batch-mode", "--no-transfer-progress", "-Dexec.skip", "test"), "example.BillingTest",
		"example.spring.AnnotationTest", "example.spring.DefaultsTest", "ServiceConnectionTest$AsField",
		"example.embedded.WithContextTest", "scenarios took effect")
	killed(sh, "java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-cp", "target/classes",
		inRepository(t, "compat-tests/sdk/testdata/Killed.java"))
}

func TestGo(t *testing.T) {
	t.Parallel()
	sh := in(t, "sdk/go")
	if modules := sh.run("go", "list", "-m", "all"); strings.Count(modules, "\n") != 1 {
		t.Errorf("the module needs others:\n%s", modules)
	}
	sh.run("go", "test", "-count=1", ".")
	sh.run("go", "-C", "examples", "test", "-count=1", ".")
	program := t.TempDir() + "/killed"
	sh.run("go", "build", "-o", program, "./testdata/killed")
	killed(sh, program)
}
