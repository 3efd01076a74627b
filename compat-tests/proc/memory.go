package proc

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// PeakMemory returns the most memory that the process has had resident, in bytes. It skips the test without /proc.
func (b *Broker) PeakMemory(t testing.TB) int64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", b.Pid()))
	if err != nil {
		t.Skip("no /proc here: the broker's memory can't be seen")
	}
	for line := range strings.Lines(string(status)) {
		var kib int64
		if _, err := fmt.Sscanf(line, "VmHWM: %d kB", &kib); err == nil {
			return kib << 10
		}
	}
	t.Fatal("the process's status has no VmHWM")
	return 0
}
