package storage

import (
	"os"

	"github.com/kbroker/kbroker/storage/vfs"
)

// syncFile makes a file's contents durable.
func syncFile(fsys vfs.FS, path string) error {
	f, err := fsys.Open(path, os.O_RDWR)
	if err != nil {
		return err
	}
	err = f.Sync()
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}

// truncateDurably truncates a file and syncs it. Without the sync, a crash could make the truncated bytes reappear
// after the data that is written next.
func truncateDurably(f vfs.File, size int64) error {
	if err := f.Truncate(size); err != nil {
		return err
	}
	return f.Sync()
}
