package dirs

import (
	"sync/atomic"
	"syscall"
	"testing"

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
		t.Errorf("%d syncs for %d logs", n, manyLogs+1)
	}
	fsys = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})
	if len(slurp(t, fsys, "/data/many-0/"+string(storage.FileLeaderEpochs))) == 0 {
		t.Error("the leader epochs are gone")
	}
	again := openTestManager(t, managerConfig(fsys))
	if n := missing(t, again); n > 0 || !again.CleanStart() {
		t.Errorf("%d records are gone, clean: %v", n, again.CleanStart())
	}
	if got := state(t, openIn(t, again, testConfig())); got != want {
		t.Errorf("after a power loss:\n%s\nwant\n%s", got, want)
	}
}

func TestManager_Close_trusts_no_sync_after_a_failed_flush(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{SharedFlush: true})
	m := manyWritten(t, managerConfig(fsys))
	fsys.SetFault(vfs.FailOnce(func(op vfs.Op) bool { return op.Kind == vfs.OpSync }, syscall.EIO))
	if err := m.Close(); err == nil || openTestManager(t, managerConfig(fsys)).CleanStart() {
		t.Errorf("the shutdown counts as clean; Close returned %v", err)
	}
}
