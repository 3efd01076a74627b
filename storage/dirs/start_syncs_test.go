package dirs

import (
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// slowDisk is a file system in memory that is used like one on a disk. Its directory syncs wait for release. A
// vfs.Fault can't do that, because it runs under the file system's lock and would block all other calls.
type slowDisk struct {
	vfs.FS
	release <-chan struct{}
	failure error
}

func (slowDisk) OnDisk() bool { return true }

func (d slowDisk) SyncDir(name string) error {
	if <-d.release; d.failure != nil {
		return d.failure
	}
	return d.FS.SyncDir(name)
}

// On a disk, opening a Manager waits for no sync, but opening a log does: after a power loss, the previous clean
// shutdown marker must not reappear once a log has been written to.
func TestManager_a_log_is_opened_once_the_directory_is_durable(t *testing.T) {
	for _, failure := range []error{nil, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{})
			testkit.Check(t, openTestManager(t, managerConfig(fsys)).Close())
			release := make(chan struct{})
			m := openTestManager(t, managerConfig(slowDisk{FS: fsys, release: release, failure: failure}))
			opened := make(chan error, 1)
			go func() {
				_, err := m.Open(testTP, testID, testConfig())
				opened <- err
			}()
			synctest.Wait()
			expect.Equal(t, "Open has returned before the directory is synced", len(opened) != 0, false)
			close(release)
			expect.ErrorIs(t, "Open after the directory's sync", <-opened, failure)
			m.Abandon()
		})
	}
}
