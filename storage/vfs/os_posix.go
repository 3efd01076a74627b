//go:build !windows

package vfs

import "os"

func rename(from, to string) error { return os.Rename(from, to) }

func remove(name string) error { return os.Remove(name) }

func removeAll(name string) error { return os.RemoveAll(name) }

func systemPath(name string) string { return name }

// inUse returns false, because no error code means that a file is open (see refusal.go).
func inUse(error) bool { return false }

func syncDir(name string) error {
	d, err := os.Open(name)
	if err != nil {
		return err
	}
	err = d.Sync()
	if cerr := d.Close(); err == nil {
		err = cerr
	}
	return err
}
