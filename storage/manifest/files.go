package manifest

import (
	"errors"
	"io/fs"

	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// File is the name of the main file.
	File         = "segment-manifest" + vfs.TempSuffix
	journalFile  = "added-segments" + vfs.TempSuffix
	outdatedFile = "outdated-segments" + vfs.TempSuffix
	unsyncedFile = "unsynced-segments" + vfs.TempSuffix

	// maxFileBytes allows for a million segments.
	maxFileBytes = recordSize << 20
)

// IsFile reports whether a file in a partition's directory belongs to the manifest.
func IsFile(name string) bool {
	return name == File || name == outdatedFile || name == journalFile || name == unsyncedFile
}

// FilesToReserve returns the paths that Withdraw replaces or removes (see vfs.Reserve).
func FilesToReserve(dir string) []string {
	return []string{dir + "/" + File, dir + "/" + File + vfs.TempSuffix, dir + "/" + journalFile}
}

func (m *Manifest) path(name string) string { return m.dir + "/" + name }

// remove removes a file if it exists.
func (m *Manifest) remove(name string) error {
	if err := m.fs.Remove(m.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeIf removes a file if the flag says that it may exist, and clears the flag.
func (m *Manifest) removeIf(exists *bool, name string) error {
	if !*exists {
		return nil
	}
	err := m.remove(name)
	*exists = err != nil
	return err
}

// appendedFile is the state of a file to which records are appended.
type appendedFile struct {
	// size and crc cover the bytes that this process has written.
	size int64
	crc  uint32
	// exists is false only if there is no such file.
	exists bool
}
