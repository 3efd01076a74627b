package proc

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// SmallDisk mounts a file system of this many MiB on a temporary directory. That is a privilege.
func SmallDisk(t testing.TB, mib int) string {
	t.Helper()
	return mountTmpfs(t, fmt.Sprintf("size=%dm", mib))
}

// DiskWithInodes is like SmallDisk, for a file system that runs out of inodes long before its bytes are used.
func DiskWithInodes(t testing.TB, inodes int) string {
	t.Helper()
	return mountTmpfs(t, fmt.Sprintf("size=256m,nr_inodes=%d", inodes))
}

func mountTmpfs(t testing.TB, options string) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, options); err != nil {
		testkit.MissingPrivilege(t, "a small file system can't be mounted here (it takes root): %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Errorf("unmounting: %v", err)
		}
	})
	return dir
}
