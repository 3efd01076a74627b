package storage

import (
	"errors"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// After a failed sync, the data is still in the operating system's memory, but marked as written. The next process
// can read it, but a plain sync wouldn't write it. The log has to write it again.
func TestRecovery_what_a_failed_sync_left_in_memory_is_made_durable_by_the_next_process(t *testing.T) {
	for _, batches := range []int{1, 3, 20} {
		t.Run(fmt.Sprint(batches, " batches"), func(t *testing.T) {
			mem := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			cfg := testConfig()
			cfg.SegmentBytes = 1500
			open := func(mem *vfs.Mem) *Log {
				_, l := openCrashLog(t, mem, cfg)
				return l
			}
			l := open(mem)
			mustAppend(t, l, produce{n: 1, size: 150, ts: testNow})
			testkit.Check(t, l.Sync())
			for range batches {
				mustAppend(t, l, produce{n: 1, size: 150, ts: testNow})
			}

			mem.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpSync }, errors.New("input/output error")))
			expect.RequireErrorIs(t, "sync in the first process", l.Sync(), ErrStorage)

			mem = mem.Clone() // the process is killed, but the operating system keeps running
			l = open(mem)
			expect.RequireEqual(t, "batches that the second process finds", len(readAll(t, l, 1<<20)), batches+1)
			expect.RequireNoError(t, "sync in the second process", l.Sync())
			expect.RequireEqual(t, "durable end offset in the second process", l.DurableEndOffset(), l.LogEndOffset())

			l = open(mem.Crash(vfs.CrashOptions{}))
			expect.Equal(t, "batches after a power failure", len(readAll(t, l, 1<<20)), batches+1)
		})
	}
}
