package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// ErrDanglingLink means that a symbolic link doesn't lead to a directory.
var ErrDanglingLink = errors.New("dangling symbolic link")

// IsSymlink reports whether a directory entry is a symbolic link or, on Windows, a junction.
func IsSymlink(e fs.DirEntry) bool {
	return !e.IsDir() && e.Type()&(fs.ModeSymlink|fs.ModeIrregular) != 0
}

// SymlinkTarget returns the path that a symbolic link stores, and whether name is such a link.
func SymlinkTarget(fsys FS, name string) (target string, isLink bool) {
	reader, hasLinks := fsys.(interface{ readLink(string) (string, error) })
	if !hasLinks {
		return "", false
	}
	target, err := reader.readLink(name)
	return target, err == nil
}

func (osFS) readLink(name string) (string, error) { return os.Readlink(systemPath(name)) }

// CheckDirLink returns an *fs.PathError with ErrDanglingLink if name is a symbolic link that doesn't lead to a
// directory. It never wraps fs.ErrNotExist, because the directory may be on a disk that isn't mounted.
func CheckDirLink(fsys FS, name string) error {
	target, isLink := SymlinkTarget(fsys, name)
	if !isLink {
		return nil
	}
	if info, err := fsys.Stat(name); err == nil && info.IsDir() {
		return nil
	}
	return &fs.PathError{Op: "open", Path: name, Err: fmt.Errorf(
		"%w: %s is not an accessible directory. Mount its disk, or correct the link", ErrDanglingLink, target)}
}

// SameFile reports whether two names are known to lead to the same file or directory.
func SameFile(fsys FS, a, b string) bool {
	infoA, errA := fsys.Stat(a)
	infoB, errB := fsys.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}
