package replica_test

import (
	"path"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestDiskWaitMillis_counts_a_hanging_read_of_a_truncation_but_not_many_slow_ones(t *testing.T) {
	const batches, readMillis, hangingRead, stallMillis = 20_000, 100, 50, 6000
	for _, hangs := range []bool{false, true} {
		n := newNode(t).create(2, 1, 2)
		testkit.Check(t, n.p.Replicated(0, stored(0, make([]int32, batches)...), 0, 0))
		var reads, longest int64
		n.fs.SetFault(func(op vfs.Op) error {
			if op.Kind != vfs.OpRead || path.Ext(op.Name) != ".log" {
				return nil
			}
			reads++
			n.now += readMillis
			if hangs && reads == hangingRead {
				n.now += stallMillis
			}
			longest = max(longest, n.p.DiskWaitMillis(n.now))
			return nil
		})

		testkit.Check(t, n.p.ApplyDiverging(0, storage.EpochEnd{EndOffset: batches - 1}, unknownStart))
		if reads*readMillis < stallMillis {
			t.Fatalf("reads of the truncation: got %d, want enough for %d ms", reads, stallMillis)
		}
		if stalled := longest >= stallMillis; stalled != hangs {
			t.Errorf("longest wait of %d ms is a stall: got %v, want %v", longest, stalled, hangs)
		}
	}
}
