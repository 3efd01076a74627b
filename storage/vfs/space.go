package vfs

import (
	"errors"
	"io/fs"
)

// syncError is the error of a Sync or SyncDir. It is more serious than the same error from a write: data that the sync
// couldn't write may be lost even if a later sync succeeds.
type syncError struct{ Err error }

func (e *syncError) Error() string { return e.Err.Error() }
func (e *syncError) Unwrap() error { return e.Err }

// syncFailed returns err as a *syncError for that file.
func syncFailed(name string, err error) error {
	if path := (*fs.PathError)(nil); !errors.As(err, &path) {
		err = &fs.PathError{Op: "sync", Path: name, Err: err}
	}
	return &syncError{Err: err}
}

// NoSpace reports whether an operation failed because the file system is full or the user's quota is exhausted, so that
// it may succeed later. It returns false for sync errors; see NoSpaceToSync.
func NoSpace(err error) bool {
	sync := (*syncError)(nil)
	return !errors.As(err, &sync) && noSpace(err)
}

// NoSpaceToSync reports whether a sync failed for lack of space. Network file systems such as NFS report a lack of
// space only at a sync, not at the write. The file system hasn't failed, but it may have dropped the data that it
// couldn't write. That data has to be read, checked and written again before another sync can be trusted.
func NoSpaceToSync(err error) bool {
	sync := (*syncError)(nil)
	return errors.As(err, &sync) && noSpace(err)
}

func noSpace(err error) bool {
	for _, code := range noSpaceCodes {
		if errors.Is(err, code) {
			return true
		}
	}
	return false
}

// OutOfSpace reports whether an operation failed for lack of space, in memory or on the disk, and may succeed later.
func OutOfSpace(err error) bool { return errors.Is(err, ErrBudget) || NoSpace(err) }
