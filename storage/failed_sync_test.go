package storage

import (
	"errors"
	"fmt"
	"testing"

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
			if err := l.Sync(); !errors.Is(err, ErrStorage) {
				t.Fatalf("the sync gave %v", err)
			}
			mem = mem.Clone() // the process is killed, but the operating system keeps running
			l = open(mem)
			found := len(readAll(t, l, 1<<20))
			if err := l.Sync(); err != nil || l.DurableEndOffset() != l.LogEndOffset() {
				t.Fatalf("the second life's sync: %v, durable to %d of %d", err, l.DurableEndOffset(), l.LogEndOffset())
			}
			l = open(mem.Crash(vfs.CrashOptions{}))
			if left := len(readAll(t, l, 1<<20)); left != found || found != batches+1 {
				t.Fatalf("%d batches after the loss of power, %d were durable by then", left, found)
			}
		})
	}
}
