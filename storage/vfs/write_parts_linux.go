//go:build !portable

package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// writeParts writes as much as the system accepts in one call.
func (f osFile) writeParts(parts [][]byte, off int64) (int, error) {
	for {
		n, err := unix.Pwritev(int(f.f.Fd()), parts, off)
		switch err { //nolint:errorlint // a system call's errno is never wrapped
		case nil:
			return n, nil
		case unix.EINTR:
		default:
			return 0, &os.PathError{Op: "write", Path: f.f.Name(), Err: err}
		}
	}
}
