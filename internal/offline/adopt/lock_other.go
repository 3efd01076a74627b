//go:build !unix

package adopt

import (
	"errors"
	"io"
	"os"

	"github.com/kbroker/kbroker/storage/vfs"
)

// LockSource prevents Kafka from using a data directory until the lock is closed. It returns ErrRunning if a broker is
// using the directory. If the directory has no .lock file, it was never used or is a copy; LockSource then returns nil
// and doesn't create the file.
func LockSource(dir string) (io.Closer, error) {
	if _, err := os.Stat(dir + "/.lock"); errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	c, err := vfs.OS().Lock(dir + "/.lock")
	if errors.Is(err, vfs.ErrLocked) {
		err = errors.Join(ErrRunning, err)
	}
	return c, err
}
