package dirs

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

const manyLogs = 64

// manyWritten returns a Manager with so many logs of one record each that Close syncs them together.
func manyWritten(t *testing.T, cfg ManagerConfig) *Manager {
	t.Helper()
	m := openTestManager(t, cfg)
	m.syncFSThreshold = manyLogs
	for p := range int32(manyLogs) {
		l, err := m.Open(storage.TopicPartition{Topic: "many", Partition: p}, testID, testConfig())
		testkit.Check(t, err)
		testkit.Check(t, l.AssignEpoch(0))
		fill(t, l, 1)
	}
	return m
}

// missing returns how many of the records aren't found.
func missing(t *testing.T, m *Manager) (n int) {
	t.Helper()
	for p := range int32(manyLogs) {
		l, err := m.Open(storage.TopicPartition{Topic: "many", Partition: p}, testID, testConfig())
		testkit.Check(t, err)
		if l.LogEndOffset() != 1 || l.EpochOf(0) != 0 {
			n++
		}
	}
	return n
}

func isSyncAll(op vfs.Op) bool { return op.Kind == vfs.OpSync && strings.HasSuffix(op.Name, lockFile) }

func TestManager_Close_syncs_many_logs_with_one_call(t *testing.T) {
	for _, works := range []bool{true, false} {
		fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		m := manyWritten(t, managerConfig(fsys))
		var syncs atomic.Int64
		fsys.SetFault(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
				syncs.Add(1)
			}
			if isSyncAll(op) && !works {
				return syscall.EIO
			}
			return nil
		})
		testkit.Check(t, m.Close())
		if n := syncs.Load(); works && n > 10 {
			t.Errorf("syncs with syncfs: got %d, want at most 10", n)
		}

		again := openTestManager(t, managerConfig(fsys.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})))
		expect.Equal(t, fmt.Sprintf("logs that have lost their record (syncfs works: %t)", works), missing(t, again), 0)
		expect.Equal(t, fmt.Sprintf("the start follows a clean shutdown (syncfs works: %t)", works), again.CleanStart(), true)
	}
}

// The clean shutdown marker is never durable before all records are.
func TestManager_Close_of_many_logs_is_marked_clean_only_once_all_records_are_durable(t *testing.T) {
	clean := 0
	for moment := int64(1); ; moment += 41 {
		fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		m := manyWritten(t, managerConfig(fsys))
		fsys.SetFault(vfs.CrashAt(fsys.Ops() + moment))
		err := m.Close()
		left := fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepSubset, Tear: true, Seed: uint64(moment)})
		again := openTestManager(t, managerConfig(left))
		if again.CleanStart() {
			clean++
			expect.Equal(t, fmt.Sprintf("logs without their record after a clean mark at moment %d", moment), missing(t, again),
				0)
		}
		if err == nil {
			break
		}
	}
	if clean == 0 {
		t.Error("shutdowns that were marked as clean: got none, want some")
	}
}

// On a disk, Close uses syncfs, or syncs each log if the file system doesn't support that reliably.
func TestManager_Close_of_many_logs_on_a_disk_is_clean(t *testing.T) {
	cfg := managerConfig(vfs.OS(), t.TempDir())
	testkit.Check(t, manyWritten(t, cfg).Close())
	again := openTestManager(t, cfg)
	expect.Equal(t, "logs that have lost their record", missing(t, again), 0)
	expect.Equal(t, "the start follows a clean shutdown", again.CleanStart(), true)
	expect.ErrorIs(t, "the second Close", again.Close(), nil)
}
