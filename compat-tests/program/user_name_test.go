package program

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestUserCreate_says_why_it_rejects_a_name_with_a_colon(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--user", "admin:secret")

	out, err := exec.CommandContext(testkit.Within(t, hangTimeout), proc.Binary(t), "user", "create", "alice:xyzzy",
		"--broker", b.Addr, "--user", "admin:secret").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "must not contain a colon") || strings.Contains(string(out), "xyzzy") {
		t.Errorf("got %v and %q, want an error about the colon, without the password", err, out)
	}
}
