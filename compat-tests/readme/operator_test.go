package readme

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	startService = "sudo systemctl start kbroker"
	stopService  = "sudo systemctl stop kbroker"
	// shownBackup is the name of the backup in the pages.
	shownBackup = "2026-03-01T03-00-04.120Z"
)

var (
	prompt = regexp.MustCompile(`(?m)^ {4,}\$ `)
	// shellVariable matches a command that only sets a variable.
	shellVariable = regexp.MustCompile(`^\w+=".*"$`)
	// statusCommand matches the commands that an operator repeats until they show the expected state.
	statusCommand = regexp.MustCompile(`^kbroker (cluster |follow )?status`)
	// verifyCommand matches the commands that fail if they find damage.
	verifyCommand = regexp.MustCompile(`kbroker (cluster scrub$|log verify)`)
)

func TestMain(m *testing.M) { proc.Main(m) }

// step is a command of a procedure, with the output that the page shows.
type step struct{ line, shown string }

// procedure returns the steps between a heading of a page in docs/running and the next heading.
func procedure(t *testing.T, page, heading string) (steps []step) {
	t.Helper()
	_, text, _ := strings.Cut(testkit.ReadFile(t, "../../docs/running/"+page), "# "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n#")
	for _, block := range prompt.Split(strings.ReplaceAll(text, "\\\n", ""), -1)[1:] {
		block, _, _ = strings.Cut(block, "\n\n")
		line, shown, _ := strings.Cut(block, "\n")
		steps = append(steps, step{line, shown})
	}
	if len(steps) == 0 {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return steps
}

// cutBefore splits a procedure before the first step whose command or output contains the text.
func cutBefore(t *testing.T, steps []step, text string) (before, rest []step) {
	t.Helper()
	i := slices.IndexFunc(steps, func(s step) bool { return strings.Contains(s.line+s.shown, text) })
	if i < 0 {
		t.Fatalf("no step has %q", text)
	}
	return steps[:i], steps[i:]
}

// operator follows procedures, with the test's directories, ports and processes in place of the systemd service's.
type operator struct {
	t     *testing.T
	nodes []*proc.Broker
	// dir has the binary, the backups and the temporary files.
	dir, backupName string
	spareAddr       string
	// savedConnection, if set, is the file that names the cluster for all commands.
	savedConnection string
	// variables has the assignments that the operator's shell has run.
	variables string
}

func newOperator(t *testing.T, nodes ...*proc.Broker) *operator {
	proc.SkipWithoutRoom(t)
	o := &operator{t: t, nodes: nodes, dir: t.TempDir(), spareAddr: testkit.FreeAddr(t)}
	testkit.Check(t, os.Symlink(proc.Binary(t), filepath.Join(o.dir, "kbroker")))
	return o
}

// localize adapts a page's text to a broker's machine.
func (o *operator) localize(b *proc.Broker, text string) string {
	id := slices.Index(o.nodes, b) + 1
	return strings.NewReplacer("sudo -u kbroker ", "", "sudo ", "", "-o kbroker -g kbroker ", "",
		"/var/lib/kbroker-backup", o.dir+"/backup", "/var/lib/kbroker", b.Dir, "/var/tmp", o.dir,
		"localhost:9092", b.Addr, "broker-1:19092", o.spareAddr, "--listen :19092", "--listen "+o.spareAddr,
		"--node-id 1", fmt.Sprint("--node-id ", id), "as broker 1", fmt.Sprint("as broker ", id),
		shownBackup, o.backupName).Replace(text)
}

func (o *operator) command(b *proc.Broker, line string) *exec.Cmd {
	script := o.localize(b, o.variables+line)
	cmd := exec.CommandContext(testkit.Within(o.t, limit), "bash", "-o", "pipefail", "-c", script)
	cmd.Dir = o.dir
	cmd.Env = append(os.Environ(), "PATH="+o.dir+":"+os.Getenv("PATH"))
	if o.savedConnection != "" {
		cmd.Env = append(cmd.Env, "KBROKER_CLIENT_CONFIG="+o.savedConnection)
	} else {
		cmd.Env = append(cmd.Env, "KBROKER_BROKER="+b.Addr, "KBROKER_HTTP="+b.HTTP)
	}
	return cmd
}

// try runs a step. If the page shows a diagnosis, the output alone decides whether the step has worked.
func (o *operator) try(b *proc.Broker, s step) error {
	out, failure := o.command(b, s.line).CombinedOutput()
	if statusCommand.MatchString(s.line) || verifyCommand.MatchString(s.line) {
		failure = nil
	}
	if failure != nil {
		failure = fmt.Errorf("%w\n%s", failure, out)
	}
	if err := errors.Join(failure, hasLines(out, o.localize(b, s.shown))); err != nil {
		return fmt.Errorf("%s: %w", s.line, err)
	}
	return nil
}

// follow runs steps on a broker's machine.
func (o *operator) follow(b *proc.Broker, steps ...step) {
	o.t.Helper()
	for _, s := range steps {
		switch line, background := strings.CutSuffix(s.line, " &"); {
		case line == startService:
			testkit.Check(o.t, b.Begin())
		case line == stopService:
			if code := b.Stop(); code != 0 {
				o.t.Fatalf("the broker has exited with code %d", code)
			}
		case background:
			var out testkit.Output
			cmd := o.command(b, "exec "+line)
			cmd.Stdout, cmd.Stderr = &out, &out
			testkit.Check(o.t, cmd.Start())
			o.t.Cleanup(func() {
				cmd.Process.Kill()
				cmd.Wait()
			})
			testkit.Eventually(o.t, time.Minute, func() error { return hasLines([]byte(out.String()), s.shown) })
		case shellVariable.MatchString(line):
			o.variables += line + "\n"
		case statusCommand.MatchString(line):
			testkit.Eventually(o.t, time.Minute, func() error { return o.try(b, s) })
		default:
			testkit.Check(o.t, o.try(b, s))
		}
	}
}
