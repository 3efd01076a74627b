//go:build !portable

package vfs

import (
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// syncFileSystem calls syncfs. From Linux 5.8 on, syncfs reports any write that has failed since the file was opened.
// Stacked and network file systems don't do so reliably, so syncfs is used only on ext4, XFS and Btrfs.
func syncFileSystem(file io.Closer) bool {
	f, ok := file.(*os.File)
	if !ok || !reportsFailedWrites() {
		return false
	}
	var at unix.Statfs_t
	fd := int(f.Fd())
	if unix.Fstatfs(fd, &at) != nil {
		return false
	}
	kind := uint32(at.Type) // at.Type is an int64 or an int32, depending on the architecture
	if !slices.Contains([]uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC}, kind) {
		return false
	}
	return unix.Syncfs(fd) == nil
}

func reportsFailedWrites() bool {
	var system unix.Utsname
	var major, minor int
	if unix.Uname(&system) != nil {
		return false
	}
	n, _ := fmt.Sscanf(unix.ByteSliceToString(system.Release[:]), "%d.%d", &major, &minor)
	return n == 2 && (major > 5 || (major == 5 && minor >= 8))
}
