package vfs

import (
	"cmp"
	"os"

	"golang.org/x/sys/unix"
)

// syncData calls fdatasync, and retries it if a signal interrupts it.
func syncData(f *os.File) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var syncErr error
	err = conn.Control(func(fd uintptr) {
		for {
			syncErr = unix.Fdatasync(int(fd))
			if syncErr != unix.EINTR { //nolint:errorlint // a system call's errno is never wrapped
				return
			}
		}
	})
	if err != nil {
		return err
	}
	return syncErr
}

func usage(name string) (total, free int64) {
	var st unix.Statfs_t
	if err := unix.Statfs(name, &st); err != nil {
		return -1, -1
	}
	return usageOf(&st)
}

// usageOf counts blocks of f_frsize. f_bsize is the preferred size of a transfer, which is 256 times as large on Docker
// Desktop's mounts.
func usageOf(st *unix.Statfs_t) (total, free int64) {
	blockBytes := cmp.Or(st.Frsize, st.Bsize)
	return int64(st.Blocks) * blockBytes, int64(st.Bavail) * blockBytes
}
