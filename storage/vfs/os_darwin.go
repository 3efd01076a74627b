package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncData uses os.File's Sync, which calls F_FULLFSYNC. On macOS, a plain fsync doesn't flush the disk's write cache.
func syncData(f *os.File) error { return f.Sync() }

func usage(name string) (total, free int64) {
	var st unix.Statfs_t
	if err := unix.Statfs(name, &st); err != nil {
		return -1, -1
	}
	return int64(st.Blocks) * int64(st.Bsize), int64(st.Bavail) * int64(st.Bsize)
}
