//go:build linux || darwin || freebsd

package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// lockFile takes an exclusive lock with flock. The lock belongs to the open file, so it also excludes other callers in
// this process. It is released when the process exits, even after a crash.
func lockFile(f *os.File) error { return flock(f, unix.LOCK_EX) }

// flock takes a shared or exclusive lock with flock(2), or returns ErrLocked if a conflicting lock is held.
func flock(f *os.File, how int) error {
	for {
		err := unix.Flock(int(f.Fd()), how|unix.LOCK_NB)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EWOULDBLOCK):
			return ErrLocked
		}
		return err
	}
}

// probeLock returns ErrLocked if another process holds lockFile's lock, or the POSIX lock that a Java process takes.
// Otherwise it takes a shared lock, which only needs read access and is released when the file is closed.
func probeLock(f *os.File) error {
	posix := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &posix); err == nil && posix.Type != unix.F_UNLCK {
		return ErrLocked
	}
	return flock(f, unix.LOCK_SH)
}
