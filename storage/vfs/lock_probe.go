package vfs

import (
	"errors"
	"io/fs"
	"os"
)

// Locked reports whether a process holds the Lock on name. It changes nothing and creates no file. It returns false if
// the file system can't tell whether the lock is held.
func Locked(fsys FS, name string) (bool, error) {
	if p, ok := fsys.(interface {
		locked(name string) (bool, error)
	}); ok {
		return p.locked(name)
	}
	return false, nil
}

func (osFS) locked(name string) (bool, error) {
	f, err := os.Open(systemPath(name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }() // closing the file also releases the lock that probeLock took
	switch err := probeLock(f); {
	case errors.Is(err, ErrLocked):
		return true, nil
	case errors.Is(err, errors.ErrUnsupported):
		return false, nil
	default:
		return false, err
	}
}

func (m *Mem) locked(name string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.locks[m.resolve(name)], nil
}
