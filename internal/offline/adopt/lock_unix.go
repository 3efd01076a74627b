//go:build unix

package adopt

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// LockSource prevents Kafka from using a data directory until the lock is closed. It returns ErrRunning if a broker is
// using the directory: Kafka holds a POSIX lock on .lock, and kbroker holds an flock. If the directory has no .lock
// file, it was never used or is a copy; LockSource then returns nil and doesn't create the file. If the file is
// read-only, LockSource can check whether Kafka holds the lock, but can't take the lock itself.
func LockSource(dir string) (io.Closer, error) {
	f, err := os.OpenFile(dir+"/.lock", os.O_RDWR, 0)
	readOnly := err != nil && !errors.Is(err, fs.ErrNotExist)
	if readOnly {
		f, err = os.Open(dir + "/.lock")
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if err := lockAsKafka(f, readOnly); err != nil {
		f.Close()
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return f, nil
}

func lockAsKafka(f *os.File, readOnly bool) error {
	whole := unix.Flock_t{Type: unix.F_WRLCK}
	if readOnly {
		if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &whole); err != nil {
			return err
		}
		if whole.Type != unix.F_UNLCK {
			return fmt.Errorf("%w (process %d)", ErrRunning, whole.Pid)
		}
	} else if err := unix.FcntlFlock(f.Fd(), unix.F_SETLK, &whole); err != nil {
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
			return ErrRunning
		}
		return err
	}
	err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return ErrRunning
	}
	return err
}
