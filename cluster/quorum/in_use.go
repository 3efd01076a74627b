package quorum

import (
	"errors"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// isInUse reports whether an operation failed because another program has a file open, and may succeed later.
func isInUse(err error) bool { return vfs.InUse(err) && !errors.Is(err, storage.ErrStorage) }

// ignoreInUse drops such errors. It is used for work that is retried after the next snapshot.
func ignoreInUse(err error) error {
	if isInUse(err) {
		return nil
	}
	return err
}
