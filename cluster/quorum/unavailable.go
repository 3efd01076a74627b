package quorum

import (
	"errors"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// isUnavailable reports whether an operation failed because it couldn't have a file just now, and may succeed later.
func isUnavailable(err error) bool {
	return vfs.Unavailable(err) && !errors.Is(err, storage.ErrStorage)
}

// ignoreUnavailable drops such errors. It is used for work that is retried after the next snapshot.
func ignoreUnavailable(err error) error {
	if isUnavailable(err) {
		return nil
	}
	return err
}
