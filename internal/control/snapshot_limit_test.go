package control

import (
	"math"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestSnapshotLimit_leaves_memory_for_two_copies(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		memory       Memory
		stored, want int64
		wantText     string
	}{
		"without a memory limit":  {Memory{LimitBytes: math.MaxInt64}, 200 * mib, 256 * mib, "at most 256"},
		"on disk":                 {Memory{LimitBytes: 250 * mib}, 0, 100 * mib, "memory limit of 250"},
		"beside a snapshot":       {Memory{LimitBytes: 250 * mib}, 40 * mib, 97 * mib, "logs take 40"},
		"beside logs in memory":   {Memory{LimitBytes: 250 * mib, LogBytes: 60 * mib}, 40 * mib, 67 * mib, "logs take 100"},
		"when the memory is full": {Memory{LimitBytes: 250 * mib, LogBytes: 240 * mib}, 0, 0, "Delete snapshots"},
		"with a low GOMEMLIMIT": {Memory{LimitBytes: 50 * mib, LogBytes: 20 * mib, MachineBytes: 250 * mib}, 20 * mib,
			20 * mib, "raise GOMEMLIMIT"},
	} {
		limit, text := snapshotLimit(c.memory, c.stored, 256*mib)
		expect.Equal(t, "limit "+name, limit, c.want)
		if !strings.Contains(text, c.wantText) {
			t.Errorf("text %s: got %q, want %q in it", name, text, c.wantText)
		}
	}
}
