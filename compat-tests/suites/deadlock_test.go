package suites

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// librdkafka 2.16 can deadlock when a Metadata response omits a broker to which it still has an OffsetForLeaderEpoch
// request. Its main thread and that broker's thread then take the client's lock and the partition's in opposite orders.
// No response can end that, so a suite that it fails says nothing about the broker, and runs a second time.

// deadlockTime is how long a main thread must stand still. A healthy one wakes every second, whatever the brokers do.
const deadlockTime = 5 * time.Second

// hasDeadlocked reports whether a process has a main thread of librdkafka that stands still. It needs Linux's /proc,
// and is false elsewhere.
func hasDeadlocked(pid int) bool {
	before := mainThreads(pid)
	if len(before) == 0 {
		return false
	}
	time.Sleep(deadlockTime)
	for thread, usage := range mainThreads(pid) {
		if before[thread] == usage {
			return true
		}
	}
	return false
}

// mainThreads returns how long and how often each of librdkafka's main threads in a process has run.
func mainThreads(pid int) map[string]string {
	usages := map[string]string{}
	for _, thread := range testkit.Must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))) {
		name, _ := os.ReadFile(thread + "/comm") // the thread may have ended
		if usage, err := os.ReadFile(thread + "/schedstat"); err == nil && string(name) == "rdk:main\n" {
			usages[thread] = string(usage)
		}
	}
	return usages
}

// attempt is one run of a suite.
type attempt struct {
	*testing.T
	isFirst bool
	// pid is the services' process, once that has started.
	pid int
}

// Fatalf skips a first attempt whose services have deadlocked, and fails any other.
func (a *attempt) Fatalf(format string, args ...any) {
	a.Helper()
	if a.isFirst && hasDeadlocked(a.pid) {
		a.Skipf("librdkafka has deadlocked, so the suite runs again. Its failure: "+format, args...)
	}
	a.T.Fatalf(format, args...)
}

// repeatIfDeadlocked calls run, and calls it once more if that attempt was skipped.
func repeatIfDeadlocked(t *testing.T, run func(*attempt)) {
	var skipped bool
	t.Run("first", func(t *testing.T) {
		defer func() { skipped = t.Skipped() }()
		run(&attempt{T: t, isFirst: true})
	})
	if skipped {
		run(&attempt{T: t})
	}
}

func TestRepeatIfDeadlocked_only_if_a_main_thread_has_stopped(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	t.Parallel()
	// The consumer has no broker. The program's own thread takes each line of input as its name, and blocks.
	const program = `
import confluent_kafka, pathlib, sys
consumer = confluent_kafka.Consumer({"group.id": "g"})
for line in sys.stdin:
    pathlib.Path("/proc/thread-self/comm").write_text(line.strip())
    print("handled", flush=True)
`
	python, attempts := proc.Python(t), 0
	repeatIfDeadlocked(t, func(a *attempt) {
		attempts++
		if !a.isFirst {
			return
		}
		nameThread := a.startServices([]string{python}, []string{"-c", program})
		nameThread("python")
		expect.Equal(a.T, "whether an idle consumer has deadlocked", hasDeadlocked(a.pid), false)
		nameThread("rdk:main")
		testkit.Await(a.T, time.Minute, "the thread to block", func() bool { return hasDeadlocked(a.pid) })
		a.Fatalf("a failure")
	})
	expect.Equal(t, "the attempts", attempts, 2)
}
