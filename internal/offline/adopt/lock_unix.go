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
	mode := os.O_RDWR
	f, err := os.OpenFile(dir+"/.lock", mode, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		mode = os.O_RDONLY
		f, err = os.Open(dir + "/.lock")
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if err := lockAsKafka(f, mode, unix.Flock); err != nil {
		f.Close()
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return f, nil
}

// lockAsKafka takes both brokers' locks on a file that was opened with the given mode. flock is unix.Flock.
func lockAsKafka(f *os.File, mode int, flock func(fd, how int) error) error {
	fd := int(f.Fd())
	// Look for Kafka's lock before holding any. On macOS, FreeBSD and NFS the two kinds of locks conflict with each other,
	// even within one process.
	holder := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &holder); err != nil {
		return err
	}
	if holder.Type != unix.F_UNLCK && holder.Pid > 0 {
		return fmt.Errorf("%w (process %d)", ErrRunning, holder.Pid)
	} else if holder.Type != unix.F_UNLCK {
		return ErrRunning
	}
	if err := flock(fd, unix.LOCK_EX|unix.LOCK_NB); err != nil || mode == os.O_RDONLY {
		return asRunning(err)
	}
	lockPOSIX := func() error {
		return asRunning(unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}))
	}
	if err := lockPOSIX(); !errors.Is(err, ErrRunning) {
		return err
	}
	// Either Kafka has just started, or the flock is in the way. In the second case, one lock excludes both brokers.
	if err := flock(fd, unix.LOCK_UN); err != nil {
		return err
	}
	return lockPOSIX()
}

// asRunning converts the error for a lock that is held to ErrRunning.
func asRunning(err error) error {
	if errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, unix.EACCES) {
		return ErrRunning
	}
	return err
}
