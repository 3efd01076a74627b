package replica

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// opener serializes the attempts to open a log, and remembers why the last one has failed.
type opener struct {
	// mu is held during an attempt, and guards the errors.
	mu sync.Mutex
	// permanent ends all attempts. transient is an error such as a full disk, after which the next may succeed.
	permanent, transient error
}

// recordFailure classifies the error of an attempt, and returns the one for callers. mu is held.
func (o *opener) recordFailure(h *Host, err error) error {
	switch {
	case errors.Is(err, ErrDirMissing), errors.Is(err, storage.ErrFileUnavailable):
		o.transient = err
	case vfs.Unavailable(err):
		o.transient = fmt.Errorf("%w: %w", storage.ErrStorage, err)
	case lacksSpace(err):
		h.recordNoSpace(nil, err)
		o.transient = err
	default:
		o.permanent = fmt.Errorf("%w: %w", storage.ErrStorage, err)
	}
	return cmp.Or(o.permanent, o.transient)
}

// outcome returns why the log isn't open, and whether to start another attempt. It doesn't wait for a running one.
func (o *opener) outcome() (retry bool, err error) {
	if !o.mu.TryLock() {
		return false, ErrRecovering
	}
	defer o.mu.Unlock()
	return o.permanent == nil, cmp.Or(o.permanent, o.transient, ErrRecovering)
}

// failed reports whether the last attempt has failed, and whether the log may be intact nevertheless.
func (o *opener) failed() (failed, postponed bool) {
	_, err := o.outcome()
	failed = !errors.Is(err, ErrRecovering)
	return failed, failed && !storage.BlamesStorage(err)
}
