package program

import (
	"io"
	"os/exec"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestUserCreate_prompt_accepts_a_final_space_but_only_UTF8(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--user", "admin:secret")
	command := func(login string, args ...string) *exec.Cmd {
		return exec.CommandContext(testkit.Within(t, hangTimeout), proc.Binary(t),
			append(args, "--broker", b.Addr, "--user", login)...)
	}
	create := func(password string) (string, error) {
		keyboard, terminal := openTerminal(t)
		defer terminal.Close()
		var out testkit.Output
		cmd := command("admin:secret", "user", "create", "billing")
		cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, &out, &out
		testkit.Check(t, cmd.Start())
		testkit.Await(t, hangTimeout, "the prompt", func() bool { return strings.Contains(out.String(), "New password") })
		testkit.Must(io.WriteString(keyboard, strings.Repeat(password+"\r", 2)))
		err := cmd.Wait()
		return out.String(), err
	}

	if out, err := create("xyzzy\xe4"); err == nil || !strings.Contains(out, "UTF-8") || strings.Contains(out, "xyzzy") {
		t.Errorf("a password in Latin-1: got %v and %q, want an error about UTF-8, without the password", err, out)
	}

	out, err := create("xyzzyä ")
	expect.RequireNoError(t, out, err)
	expect.ErrorIs(t, "logging in", command("billing:xyzzyä ", "topic").Run(), nil)
}
