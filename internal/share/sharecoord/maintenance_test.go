package sharecoord

import (
	"fmt"
	"strings"
	"testing"
)

func TestMaintenance_prunes_a_busy_log_without_waiting_also_beside_an_idle_share_partition(t *testing.T) {
	d := newDriver()
	d.run("init idle/a start=0")
	d.run("init busy/a start=0")
	var start int
	for i := range 10 * minBusyRecords {
		d.run(fmt.Sprintf("write busy/a start=%d", i+1))
		d.run("tick 1")
		for _, event := range d.Take() {
			if _, before, found := strings.Cut(event, "prune before "); found {
				_, n := number("=" + before)
				start = int(n)
			}
		}

		if kept := len(d.Log) - start; kept > 3*minBusyRecords {
			t.Fatalf("records that aren't pruned after %d writes: got %d, want at most %d", i, kept, 3*minBusyRecords)
		}
		if start > 0 && i < minBusyRecords {
			t.Fatalf("pruned after %d writes, want the usual interval", i)
		}
	}
}
