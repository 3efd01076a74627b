//go:build amd64 || arm64

package timerslack

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestRaise_reaches_a_thread_that_already_runs(t *testing.T) {
	started := make(chan struct{})
	raised := make(chan struct{})
	slack := make(chan int)
	go func() {
		runtime.LockOSThread()
		close(started)
		<-raised
		nanos, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
		slack <- nanos
	}()
	<-started

	if err := Raise(); err != nil {
		t.Fatal(err)
	}
	close(raised)

	if got := int64(<-slack); got != slackNanos {
		t.Errorf("the other thread's slack is %d ns, want %d", got, slackNanos)
	}
}

// The Makefile builds without cgo, but go run and go install use it wherever a C compiler is installed.
func TestRaise_works_in_a_build_with_cgo(t *testing.T) {
	settings, err := exec.CommandContext(t.Context(), "go", "env", "GOHOSTARCH", "CC").Output()
	if err != nil {
		t.Skipf("there is no go command: %v", err)
	}
	hostArch, compiler, _ := strings.Cut(strings.TrimSpace(string(settings)), "\n")
	if hostArch != runtime.GOARCH {
		t.Skip("the test runs in an emulator")
	}
	if _, err := exec.LookPath(strings.Fields(compiler)[0]); err != nil {
		t.Skipf("there is no C compiler: %v", err)
	}

	const test = "TestRaise_reaches_a_thread_that_already_runs"
	cmd := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-v", "-run", test)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=1")
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+test) {
		t.Errorf("%s didn't pass with cgo: %v\n%s", test, err, out)
	}
}
