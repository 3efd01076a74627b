package testkit

import (
	"io/fs"
	"testing"
)

// DirReader is the part of a file system that Subdirs needs.
type DirReader interface {
	ReadDir(name string) ([]fs.DirEntry, error)
}

// Subdirs returns the names of the directories in dir.
func Subdirs(t testing.TB, fsys DirReader, dir string) []string {
	t.Helper()
	entries, err := fsys.ReadDir(dir)
	Check(t, err)

	var names []string
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names
}
