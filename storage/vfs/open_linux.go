//go:build !portable

package vfs

import (
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// openFile opens a file with two system calls. os.OpenFile makes six, because it first checks whether the runtime can
// poll the file, which is never the case for regular files.
func openFile(name string, flag int) (*os.File, error) {
	for {
		fd, err := unix.Open(name, flag|unix.O_CLOEXEC|unix.O_LARGEFILE, filePerm)
		if err == nil {
			return os.NewFile(uintptr(fd), name), nil
		}
		if err != unix.EINTR { //nolint:errorlint // a system call's errno is never wrapped
			return nil, &fs.PathError{Op: "open", Path: name, Err: err}
		}
	}
}
