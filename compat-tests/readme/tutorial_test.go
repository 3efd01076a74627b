package readme

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// reader types the tutorial's commands, with free ports in place of the default ones.
type reader struct {
	t         *testing.T
	dir, http string
	env       []string
	broker    *exec.Cmd
}

func (r *reader) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(testkit.Within(r.t, limit), "bash", "-c",
		strings.ReplaceAll(line, "localhost:9644", r.http))
	cmd.Dir = r.dir
	cmd.Env = r.env
	return cmd
}

func (r *reader) startBroker(line string) {
	r.stopBroker()
	r.broker = r.command("exec " + line)
	testkit.Check(r.t, r.broker.Start())
	testkit.Eventually(r.t, time.Minute, func() error { return r.command("kbroker healthcheck").Run() })
}

func (r *reader) stopBroker() {
	if r.broker != nil {
		testkit.Check(r.t, r.broker.Process.Signal(syscall.SIGINT))
		testkit.Check(r.t, r.broker.Wait())
		r.broker = nil
	}
}

// hasLines checks that an output has the lines that a page shows. Three dots stand for any text. The order is free,
// because a consumer reads partitions in any order.
func hasLines(out []byte, shown string) error {
	for want := range strings.Lines(shown) {
		pattern := strings.NewReplacer(`\.\.\.`, ".*", " ", `\s+`).Replace(
			regexp.QuoteMeta(strings.Join(strings.Fields(want), " ")))
		if !regexp.MustCompile(`(?m)^ *` + pattern + `[ \t]*$`).Match(out) {
			return fmt.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	return nil
}

// expect runs a command, which must print the lines that the page shows.
func (r *reader) expect(line, shown string) {
	out, err := r.command(line).CombinedOutput()
	if err != nil {
		r.t.Fatalf("running %s: %v\n%s", line, err, out)
	}
	if err := hasLines(out, shown); err != nil {
		r.t.Errorf("the output of %s: %v", line, err)
	}
	if !strings.Contains(shown, "...") && strings.Count(shown, "\n") != strings.Count(string(out), "\n") {
		r.t.Errorf("%s prints more than the page shows:\n%s", line, out)
	}
}

// TestTutorial follows docs/tutorial.md. An sh block starts the broker, and a console block has commands and their
// output.
func TestTutorial(t *testing.T) {
	t.Parallel()
	testkit.NeedPrograms(t, "curl")
	bin := t.TempDir()
	testkit.Check(t, os.Symlink(proc.Binary(t), filepath.Join(bin, "kbroker")))
	addr := testkit.FreeAddr(t)
	r := &reader{t: t, dir: t.TempDir(), http: testkit.FreeAddr(t)}
	r.env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "KBROKER_LISTEN="+addr, "KBROKER_BROKER="+addr,
		"KBROKER_HTTP="+r.http)
	page := testkit.ReadFile(t, "../../docs/tutorial.md")
	commands := 0
	for _, block := range regexp.MustCompile("(?s)```(sh|console)\n(.*?)```").FindAllStringSubmatch(page, -1) {
		if block[1] == "sh" {
			r.startBroker(block[2])
			continue
		}
		for _, step := range regexp.MustCompile(`(?m)^\$ `).Split(block[2], -1)[1:] {
			line, shown, _ := strings.Cut(step, "\n")
			r.expect(line, shown)
			commands++
		}
	}
	r.stopBroker()
	if commands == 0 {
		t.Error("the page has no commands")
	}
}
