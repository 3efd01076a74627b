//go:build amd64 || arm64

package timerslack

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// occupyThread takes a thread until the test ends. It returns the thread's ID, and a function that reads its slack.
func occupyThread(t *testing.T) (id int, slack func() time.Duration) {
	ids := make(chan int)
	calls := make(chan chan time.Duration)
	t.Cleanup(func() { close(calls) })
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		ids <- unix.Gettid()
		for result := range calls {
			nanos, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
			result <- time.Duration(nanos)
		}
	}()
	return <-ids, func() time.Duration {
		result := make(chan time.Duration)
		calls <- result
		return <-result
	}
}

func TestMonitorOf_returns_a_thread_that_runs_no_goroutine(t *testing.T) {
	threads := testkit.Must(listThreads())
	monitor := testkit.Must(monitorOf(threads))

	// The runtime uses each of its idle threads before it starts another.
	for range 2 * len(threads) {
		if id, _ := occupyThread(t); id == monitor {
			t.Fatalf("thread %d was taken for the monitor, but it runs goroutines; the threads are %v", id, threads)
		}
	}
}

func TestRaise_resets_a_new_thread_that_has_the_slack_of_the_monitor(t *testing.T) {
	id, slack := occupyThread(t)
	ordinary := slack()
	expect.RequireNoError(t, "installing the handler", installHandler())
	expect.RequireNoError(t, "setting the slack", setSlack(id, monitorSlack))
	expect.RequireEqual(t, "slack after the signal", slack(), monitorSlack)

	expect.RequireNoError(t, "Raise", Raise(t.Context()))

	testkit.Eventually(t, time.Minute, func() error {
		if got := slack(); got != ordinary {
			return fmt.Errorf("the thread's slack is %v, want %v", got, ordinary)
		}
		return nil
	})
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

	cmd := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-v", "-skip", t.Name())
	cmd.Env = append(os.Environ(), "CGO_ENABLED=1")
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Errorf("the other tests didn't pass with cgo: %v\n%s", err, out)
	}
}
