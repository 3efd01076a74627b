package testkit

import (
	"os"
	"path/filepath"
	"testing"
)

// Symlink creates a symbolic link, which needs a privilege on Windows.
func Symlink(t testing.TB, target, link string) {
	t.Helper()
	err := os.Symlink(target, link)
	if err == nil {
		_, err = os.Readlink(link) // Wine may report success without creating one
	}
	if err != nil {
		MissingPrivilege(t, "can't create a symbolic link: %v", err)
	}
}

// MoveBehindSymlink moves a directory elsewhere, leaves a symbolic link in its place, and returns the link's target.
func MoveBehindSymlink(t testing.TB, dir string) (target string) {
	t.Helper()
	target = filepath.Join(t.TempDir(), "link-target")
	Check(t, os.Rename(dir, target))
	Symlink(t, target, dir)
	return target
}
