package readme

import (
	"bufio"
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

// lab is a network of machines in Linux namespaces, on which a page's commands run as they are written. The scripts in
// testdata/lab create it, and stand in for ssh, sudo, apt and systemctl.
type lab struct {
	t   *testing.T
	dir string
	// first is the process that has created the namespaces.
	first *exec.Cmd
	// variables has the assignments that each machine's shell has run.
	variables map[string]string
}

func newLab(t *testing.T, hosts ...string) *lab {
	testkit.NeedPrograms(t, "unshare", "nsenter", "ip", "hostname", "openssl", "curl", "tar")
	proc.SkipWithoutRoom(t)
	isolated := []string{"--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child"}
	check := append(slices.Clone(isolated), "sh", "-c", "ip link add name lab type bridge && ip link add type veth")
	if out, err := exec.CommandContext(t.Context(), "unshare", check...).CombinedOutput(); err != nil {
		testkit.MissingPrivilege(t, "cannot create a network of namespaces: %v: %s", err, out)
	}

	// The machines have their own /home, so they get copies of the files that may be below it.
	l := &lab{t: t, dir: t.TempDir(), variables: map[string]string{}}
	run(t, ".", "cp", "-R", "testdata/lab", l.dir+"/bin")
	run(t, ".", "cp", proc.Binary(t), l.dir+"/bin/kbroker")
	testkit.Check(t, os.Mkdir(l.dir+"/package", 0o755))
	run(t, "../../packaging", "cp", "kbroker.service", "server.properties", l.dir+"/package")

	l.first = exec.Command("unshare", slices.Concat(isolated, []string{"network"}, hosts)...)
	l.first.Env = l.environment()
	var errOut testkit.Output
	l.first.Stderr = &errOut
	stdin, stdout := testkit.Must(l.first.StdinPipe()), testkit.Must(l.first.StdoutPipe())
	testkit.Check(t, l.first.Start())
	t.Cleanup(func() {
		stdin.Close()
		l.first.Wait()
		for _, host := range hosts {
			if journal, err := os.ReadFile(l.path(host, "journal")); err == nil && t.Failed() {
				t.Logf("the journal of %s:\n%s", host, journal)
			}
		}
	})
	if line, err := bufio.NewReader(stdout).ReadString('\n'); line != "ready\n" {
		t.Fatalf("the network didn't start: %v\n%s", err, errOut.String())
	}
	return l
}

func (l *lab) environment() []string {
	return []string{"LAB=" + l.dir, "PATH=" + l.dir + "/bin:" + os.Getenv("PATH")}
}

// path returns where the test finds a machine's file.
func (l *lab) path(host, file string) string { return filepath.Join(l.dir, host, file) }

// try runs a command on a machine, and returns its output.
func (l *lab) try(host, line string) ([]byte, error) {
	namespaces := fmt.Sprintf("/proc/%d/ns/", l.first.Process.Pid)
	cmd := exec.CommandContext(testkit.Within(l.t, limit), "nsenter", "--preserve-credentials",
		"--user="+namespaces+"user", "--mount="+namespaces+"mnt", "--pid="+namespaces+"pid_for_children",
		"ssh", host, l.variables[host]+line)
	cmd.Env = l.environment()
	return cmd.CombinedOutput()
}

var assignment = regexp.MustCompile(`^(export )?\w+=\S+$|^\w+=".*"$`)

// succeeds runs a command that must succeed, and print the lines that are shown.
func (l *lab) succeeds(host, line, shown string) {
	l.t.Helper()
	attempt := func() error {
		out, err := l.try(host, line)
		if err != nil {
			err = fmt.Errorf("%w\n%s", err, out)
		}
		if err := errors.Join(err, hasLines(out, shown)); err != nil {
			return fmt.Errorf("%s$ %s: %w", host, line, err)
		}
		return nil
	}
	if statusCommand.MatchString(line) {
		testkit.Eventually(l.t, time.Minute, attempt)
	} else {
		testkit.Check(l.t, attempt())
	}
	if assignment.MatchString(line) {
		l.variables[host] += line + "\n"
	}
}

// fails runs a command that must fail, with a text in its output.
func (l *lab) fails(host, line, text string) {
	l.t.Helper()
	if out, err := l.try(host, line); err == nil || !strings.Contains(string(out), text) {
		l.t.Errorf("%s$ %s: got %v, want a failure with %q:\n%s", host, line, err, text, out)
	}
}

// setLines writes lines into a machine's file. They replace the file's lines for the same settings.
func (l *lab) setLines(host, file, lines string) {
	l.t.Helper()
	path := l.path(host, file)
	testkit.Check(l.t, os.MkdirAll(filepath.Dir(path), 0o755))
	before, _ := os.ReadFile(path) // the file may be new
	var kept strings.Builder
	for line := range strings.Lines(string(before)) {
		if name, _, _ := strings.Cut(line, "="); !strings.Contains("\n"+lines, "\n"+name+"=") {
			kept.WriteString(line)
		}
	}
	testkit.WriteFile(l.t, path, kept.String()+lines)
}
