package proc

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// CPUTime returns the processor time that the process has used.
func (b *Broker) CPUTime(t testing.TB) time.Duration {
	t.Helper()
	var used unix.Timespec
	clock := int32(^b.Pid()<<3 | 2) // as clock_getcpuclockid computes it
	testkit.Check(t, unix.ClockGettime(clock, &used))
	return time.Duration(used.Nano())
}

// ReadBytes returns how many bytes the process has read from files and sockets, including those of sendfile.
func (b *Broker) ReadBytes(t testing.TB) (n int64) {
	t.Helper()
	counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", b.Pid()))
	testkit.Check(t, err)
	_, rest, _ := strings.Cut(string(counters), "rchar:")
	_, err = fmt.Sscan(rest, &n)
	testkit.Check(t, err)
	return n
}

// Descriptors returns how many file descriptors the process has open.
func (b *Broker) Descriptors(t testing.TB) int {
	t.Helper()
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", b.Pid()))
	testkit.Check(t, err)
	return len(open)
}
