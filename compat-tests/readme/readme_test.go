// Package readme runs the examples and procedures of the README and the manual against the built broker.
package readme

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// limit detects a snippet that hangs. One may have to compile the broker with an empty cache, which takes about six
// minutes of CPU time.
const limit = 15 * time.Minute

var pythonBlock = regexp.MustCompile("(?s)```python\n(.*?)```")

// snippet returns the clients page's code block in a language, with the broker's address instead of localhost:9092.
func snippet(t *testing.T, b *proc.Broker, language string) string {
	t.Helper()
	text := testkit.ReadFile(t, "../../docs/running/clients.md")
	m := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(text)
	if m == nil {
		t.Fatalf("the page has no block in %s", language)
	}
	return strings.ReplaceAll(m[1], "localhost:9092", b.Addr)
}

// run runs a program in a folder, and returns what it printed.
func run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	ctx := testkit.Within(t, limit)
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("running %s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func prints(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("printed %q, want %q in it", got, want)
	}
}

func TestKcat(t *testing.T) {
	b := proc.Start(t)
	text := testkit.ReadFile(t, "../../README.md")
	for line := range strings.Lines(text) {
		if !strings.Contains(line, "kcat -b ") {
			continue
		}
		// docker-compose.yml publishes only this address, and kcat may resolve localhost to ::1.
		const address = "127.0.0.1:9092"
		if !strings.Contains(line, address) {
			t.Fatalf("the README's command %q doesn't connect to %s", line, address)
		}
		out := run(t, ".", "bash", "-c", strings.ReplaceAll(line, address, b.Addr))
		if strings.Contains(line, " -C ") {
			prints(t, out, "hello")
			return
		}
	}
	t.Error("the README doesn't read with kcat")
}

func TestCommands(t *testing.T) {
	b := proc.Start(t)
	_, section, _ := strings.Cut(testkit.ReadFile(t, "../../README.md"), "\n## Commands\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var out string
	for line := range strings.Lines(section) {
		if args, ok := strings.CutPrefix(line, "    bin/kbroker "); ok {
			out += run(t, ".", proc.Binary(t), append(strings.Fields(args), "--broker", b.Addr)...)
		}
	}
	prints(t, out, "hello")
	prints(t, out, "billing")
}

func TestGo(t *testing.T) {
	b := proc.Start(t)
	dir, err := os.MkdirTemp(".", "snippet") // in this module, which has franz-go
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	testkit.WriteFile(t, filepath.Join(dir, "main.go"), snippet(t, b, "go"))
	prints(t, run(t, dir, "go", "run", "."), "hello from Go")
}

func TestJava(t *testing.T) {
	testkit.NeedPrograms(t, "java", "javac", "mvn")
	b := proc.Start(t)
	dir := t.TempDir()
	testkit.WriteFile(t, filepath.Join(dir, "Greetings.java"), snippet(t, b, "java"))
	classpath := strings.TrimSpace(run(t, "..", "./kafka.sh", "classpath")) + ":" + dir
	run(t, dir, "javac", "-cp", classpath, "Greetings.java")
	prints(t, run(t, dir, "java", "-cp", classpath, "Greetings"), "hello from Java")
}

func TestPython(t *testing.T) {
	testkit.NeedPrograms(t, "python3")
	if err := exec.CommandContext(t.Context(), "python3", "-c", "import ensurepip").Run(); err != nil {
		testkit.MissingSoftware(t, "this machine's python3 can't make virtual environments")
	}
	b := proc.Start(t)
	dir := t.TempDir()
	run(t, dir, "python3", "-m", "venv", "v")
	run(t, dir, "v/bin/pip", "install", "-q", "confluent-kafka", "pytest")
	testkit.WriteFile(t, filepath.Join(dir, "greetings.py"), snippet(t, b, "python"))
	prints(t, run(t, dir, "v/bin/python", "greetings.py"), "hello from Python")

	// The README's test, with the service that it links to.
	example := pythonBlock.FindStringSubmatch(testkit.ReadFile(t, "../../README.md"))[1]
	testkit.WriteFile(t, filepath.Join(dir, "test_readme.py"), example)
	sdk := testkit.Must(filepath.Abs("../../sdk/python"))
	prints(t, run(t, dir, "env", "PYTHONPATH="+sdk+"/src:"+sdk+"/examples", "PYTHONDONTWRITEBYTECODE=1",
		"KBROKER_BIN="+proc.Binary(t), "v/bin/pytest", "-p", "kbroker.plugin", "test_readme.py"), "1 passed")
}

func TestClients_lists_the_versions_whose_own_suites_run(t *testing.T) {
	page := testkit.ReadFile(t, "../../docs/running/clients.md")
	for client, file := range map[string]string{"Sarama": "sarama_linux_test.go", "kafka-go": "kafkago_linux_test.go"} {
		version := submatch(`Module += "\S+@v(\S+)"`, testkit.ReadFile(t, "../clientsuites/"+file))
		prints(t, submatch(`^\| `+client+` \| `+version+` \|(.*)`, page), client+"'s own")
	}
}
