package vfs

import (
	"errors"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// maxShortageWait is how long after the start of a shortage of file descriptors operations still wait for its end.
	// They share this time, so that a request for many partitions doesn't wait for each.
	maxShortageWait = 2 * time.Second
	shortageBackoff = 2 * time.Millisecond
)

// OutOfDescriptors reports whether err means that the process or the system has too many open files.
func OutOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// Unavailable reports whether an operation failed because it can't have a file just now: the file is in use, or there
// is no descriptor for it. The operation hasn't harmed the file, and may succeed later.
func Unavailable(err error) bool { return InUse(err) || OutOfDescriptors(err) }

// OSReleasing is like OS, but an operation that finds no free file descriptor calls release and tries again. release
// closes files that the caller can do without. Any goroutine that opens a file may call it, with any lock held.
func OSReleasing(release func()) FS { return osFS{&shortage{release: release}} }

// shortage retries operations that fail for lack of file descriptors. A nil shortage doesn't retry.
type shortage struct {
	release func()
	// since is when the first operation failed, or nil if one has got a descriptor since.
	since atomic.Pointer[time.Time]
}

// retry runs op until it no longer fails for lack of a descriptor, or the shortage has lasted for maxShortageWait.
func (s *shortage) retry(op func() error) error {
	err := op()
	if s == nil {
		return err
	}

	for attempt := 0; OutOfDescriptors(err); attempt++ {
		// If releasing files hasn't helped, they are all in use, and only their users can close them.
		if attempt > 0 {
			if s.age() >= maxShortageWait {
				return err
			}
			time.Sleep(shortageBackoff)
		}
		s.release()
		err = op()
	}

	if s.since.Load() != nil {
		s.since.Store(nil)
	}
	return err
}

// age returns how long the shortage has lasted. If there was none, it starts now.
func (s *shortage) age() time.Duration {
	now := time.Now()
	if since := s.since.Load(); since != nil {
		return now.Sub(*since)
	}
	s.since.CompareAndSwap(nil, &now)
	return 0
}
