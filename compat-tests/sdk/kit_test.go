// Package sdk runs the packages for Python, Node.js, Java and Go against the built broker. With -short, it runs
// only the main example or the own tests of each.
package sdk

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// commandTime is how long a command may take, including downloads.
const commandTime = 10 * time.Minute

// shell runs commands in a directory.
type shell struct {
	t   *testing.T
	dir string
	env []string // added to the process's environment
}

// in returns a shell in a directory of the repository, for a test that needs these programs.
func in(t *testing.T, directory string, programs ...string) shell {
	t.Helper()
	testkit.NeedPrograms(t, programs...)
	return shell{t: t, dir: inRepository(t, directory), env: []string{"KBROKER_URL=", "KBROKER_BIN=" + proc.Binary(t),
		"MAVEN_OPTS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC", "NO_COLOR=1"}}
}

func inRepository(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("../..", path))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// in returns the shell for a subtest.
func (s shell) in(t *testing.T) shell {
	s.t = t
	return s
}

func (s shell) with(env ...string) shell {
	s.env = append(s.env[:len(s.env):len(s.env)], env...)
	return s
}

func (s shell) command(name string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(s.t.Context(), commandTime)
	s.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = s.dir, append(os.Environ(), s.env...), time.Minute
	return cmd
}

// run runs a command that must succeed, and returns its output.
func (s shell) run(name string, args ...string) string {
	s.t.Helper()
	out, err := s.command(name, args...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("running %s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func (s shell) write(name, text string) {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

func contains(t *testing.T, out string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			t.Errorf("%q is missing in\n%s", part, out)
		}
	}
}
