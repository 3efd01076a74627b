package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
)

// ErrTooLarge means that a file exceeds the size limit that the caller passed.
var ErrTooLarge = errors.New("file is too large")

// ReadFile reads a whole file, or returns ErrTooLarge if it has more than limit bytes.
func ReadFile(fsys FS, name string, limit int64) ([]byte, error) {
	f, err := fsys.Open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	n, err := f.Size()
	if err != nil {
		return nil, err
	}
	if n > limit {
		return nil, fmt.Errorf("%w: %s has %d bytes, at most %d are allowed", ErrTooLarge, name, n, limit)
	}
	b := make([]byte, n)
	if err := ReadFull(f, b, 0); err != nil {
		return nil, err
	}
	return b, nil
}

// ErrShortRead means that a file ends earlier than expected.
var ErrShortRead = errors.New("file is shorter than expected")

// ReadFull fills b with the file's bytes, starting at position off.
func ReadFull(f Readable, b []byte, off int64) error {
	n, err := f.ReadAt(b, off)
	switch {
	case n == len(b):
		return nil
	case err == nil || errors.Is(err, io.EOF):
		return fmt.Errorf("%w: reading %s at position %d", ErrShortRead, f.Name(), off)
	default:
		return err
	}
}

// TempSuffix is the suffix of a file that WriteFile hasn't renamed yet.
const TempSuffix = ".tmp"

// WriteFile atomically replaces a file by renaming a temporary file over it, so readers see either the old or the new
// contents. If sync is set, the contents are made durable before the rename, so a crash also leaves either the old or
// the new contents. The caller must sync the directory.
func WriteFile(fsys FS, name string, b []byte, sync bool) error {
	temp := name + TempSuffix
	f, err := fsys.Open(temp, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	if len(b) > 0 {
		_, err = f.WriteAt(b, 0)
	}
	if err == nil && sync {
		err = PlainNoSpace(f.Sync()) // if the sync fails, only the temporary file can have lost data
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = fsys.Rename(temp, name)
	}
	if err != nil {
		_ = fsys.Remove(temp)
	}
	return err
}

// PlainNoSpace converts an out-of-space error from a sync to the equivalent write error. Use it only for a file that is
// completely rewritten before its next sync, because for such a file it doesn't matter that the kernel may have dropped
// data.
func PlainNoSpace(err error) error {
	if failed := (*syncError)(nil); NoSpaceToSync(err) && errors.As(err, &failed) {
		return failed.Err
	}
	return err
}

// ReplaceFile replaces a file in a directory, durably: a crash leaves either the old or the new contents. It creates
// the directory if necessary.
func ReplaceFile(fsys FS, dir, name string, contents []byte) error {
	if err := MakeDurableDir(fsys, dir); err != nil {
		return err
	}
	if err := WriteFile(fsys, dir+"/"+name, contents, true); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// MakeDurableDir creates a directory and its missing parents, durably.
func MakeDurableDir(fsys FS, p string) error {
	parents, err := MakeDir(fsys, p)
	if err != nil {
		return err
	}
	return SyncDirs(fsys, parents)
}

// MakeDir creates a directory and its missing parents. To make that durable, the caller must sync the returned
// directories, in order.
func MakeDir(fsys FS, p string) (parents []string, err error) {
	for at := p; ; at = path.Dir(at) {
		if _, err := fsys.Stat(at); err == nil || at == path.Dir(at) {
			break
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		parents = append(parents, path.Dir(at))
	}
	return parents, fsys.MkdirAll(p)
}

// SyncDirs syncs directories in turn.
func SyncDirs(fsys FS, dirs []string) error {
	for _, dir := range dirs {
		if err := fsys.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}
