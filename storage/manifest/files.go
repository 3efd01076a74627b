package manifest

import (
	"errors"
	"io/fs"

	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// File is the name of the main file.
	File         = "segment-manifest" + vfs.TempSuffix
	unsyncedFile = "unsynced-segments" + vfs.TempSuffix

	// maxFileBytes allows for a million segments.
	maxFileBytes = recordSize << 20
)

// IsFile reports whether a file in a partition's directory belongs to the manifest.
func IsFile(name string) bool { return name == File || name == unsyncedFile }

// FilesToReserve returns the paths that Withdraw replaces or removes (see vfs.Reserve).
func FilesToReserve(dir string) []string {
	return []string{dir + "/" + File, dir + "/" + File + vfs.TempSuffix}
}

func (m *Manifest) path(name string) string { return m.dir + "/" + name }

// remove removes a file if it exists.
func (m *Manifest) remove(name string) error {
	if err := m.fs.Remove(m.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
