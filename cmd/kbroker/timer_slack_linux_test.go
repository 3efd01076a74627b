package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// After reexecWithTimerSlack, the program runs again once, in the same process, with the same arguments and
// environment.
func TestReexecWithTimerSlack(t *testing.T) {
	const variable = "KBROKER_TEST_SLACKEN"
	if os.Getenv(variable) != "" {
		reexecWithTimerSlack()
		slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
		fmt.Println(slack, err, os.Getpid(), len(os.Args))
		os.Exit(0)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestReexecWithTimerSlack$", "-test.count=1")
	cmd.Env = append(os.Environ(), variable+"=1")
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); errors.Is(err, unix.ENOEXEC) {
		t.Skip("the kernel can't start this program without its emulator")
	} else if err != nil {
		t.Fatalf("%v: %s", err, out.String())
	}
	if want := fmt.Sprintln(int(timerSlack), nil, cmd.Process.Pid, 3); out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}
