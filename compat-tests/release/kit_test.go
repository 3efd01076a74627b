//go:build linux

package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// shell runs commands in a temporary directory. Its environment has none of the user's credentials or registries.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

// newShell returns a shell for a test that needs these tools.
func newShell(t *testing.T, tools ...string) shell {
	t.Helper()
	testkit.NeedPrograms(t, tools...)
	scripts := testkit.Must(filepath.Abs("../../packaging/release"))
	home := t.TempDir()
	return shell{t: t, dir: t.TempDir(), env: []string{"PATH=" + home + ":" + os.Getenv("PATH"), "HOME=" + home,
		"SCRIPTS=" + scripts, "RELEASE_POLL_SECONDS=0"}}
}

func (s shell) with(variables ...string) shell {
	s.env = append(s.env[:len(s.env):len(s.env)], variables...)
	return s
}

func (s shell) try(script string) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), "bash", "-ec", script)
	cmd.Dir = s.dir
	cmd.Env = s.env
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// run returns the output of a script that must succeed.
func (s shell) run(script string) string {
	s.t.Helper()
	out, err := s.try(script)
	if err != nil {
		s.t.Fatalf("running %s: %v\n%s", script, err, out)
	}
	return out
}

// prints checks the whole output of a script that must succeed.
func (s shell) prints(script, want string) {
	s.t.Helper()
	if got := s.run(script); got != want {
		s.t.Errorf("%s printed %q, want %q", script, got, want)
	}
}

// fails checks that a script fails, and gives the reason.
func (s shell) fails(script, reason string) {
	s.t.Helper()
	if out, err := s.try(script); err == nil || !strings.Contains(out, reason) {
		s.t.Fatalf("%s: got %v, want a failure with %q:\n%s", script, err, reason, out)
	}
}
