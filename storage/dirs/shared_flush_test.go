package dirs

import (
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// On macOS each sync flushes the drive's cache, which takes milliseconds.
func TestManager_Close_flushes_the_drive_once_for_all_logs(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true, SharedFlush: true})
	m := manyWritten(t, managerConfig(fsys))
	m.syncFSThreshold = defaultSyncFSThreshold
	l := openIn(t, m, testConfig())
	abortSome(t, l, 4)
	fill(t, l, 60)
	want := state(t, l)

	var syncs atomic.Int64
	fsys.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
			syncs.Add(1)
		}
		return nil
	})
	testkit.Check(t, m.Close())
	if n := syncs.Load(); n > 10 {
		t.Errorf("syncs for %d logs: got %d, want at most 10", manyLogs+1, n)
	}

	fsys = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})
	if len(slurp(t, fsys, "/data/many-0/"+string(storage.FileLeaderEpochs))) == 0 {
		t.Error("leader epoch checkpoint after a power failure: got an empty file, want the epochs")
	}
	again := openTestManager(t, managerConfig(fsys))
	expect.Equal(t, "logs that have lost their record", missing(t, again), 0)
	expect.Equal(t, "the start follows a clean shutdown", again.CleanStart(), true)
	expect.Equal(t, "state of the log after a power failure", state(t, openIn(t, again, testConfig())), want)
}

func TestManager_Close_trusts_no_sync_after_a_failed_flush(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{SharedFlush: true})
	m := manyWritten(t, managerConfig(fsys))
	fsys.SetFault(vfs.FailOnce(func(op vfs.Op) bool { return op.Kind == vfs.OpSync }, syscall.EIO))
	if m.Close() == nil {
		t.Error("Close with a failed flush: got no error, want one")
	}
	expect.Equal(t, "the next start follows a clean shutdown", openTestManager(t, managerConfig(fsys)).CleanStart(), false)
}
