package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"
)

// Outside Windows, no error means that a file is in use. Shared folders report a lack of permission or a busy file.
// FUSE and NFS keep a removed file under a hidden name while it is open, so that its directory isn't empty.

// probeFile is created and removed to see whether a directory can be written.
const probeFile = "write-probe" + TempSuffix

// refusal is the error of a rename or removal that open files may have prevented.
type refusal struct{ error }

func (r refusal) Unwrap() []error { return []error{r.error, errInUse} }

// plainFS is a file system whose removals don't call explainRemoval.
type plainFS interface {
	Open(name string, flag int) (File, error)
	removePlainly(name string) error
}

// explainRemoval is explainRefusal for the removal of a file or directory.
func explainRemoval(fsys plainFS, err error, name string) error {
	if errors.Is(err, syscall.ENOTEMPTY) {
		return refusal{err}
	}
	return explainRefusal(fsys, err, name)
}

// explainRefusal makes the error of a rename or removal satisfy InUse if open files can explain it. They can't if the
// directory of one of the names isn't writable.
func explainRefusal(fsys plainFS, err error, names ...string) error {
	if !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.EBUSY) && !errors.Is(err, syscall.ETXTBSY) {
		return err
	}
	for _, name := range names {
		if !writable(fsys, path.Dir(filepath.ToSlash(name))) {
			return err
		}
	}
	return refusal{err}
}

// writable reports whether the entries of a directory can be changed, given space and a file descriptor.
func writable(fsys plainFS, dir string) bool {
	name := path.Join(dir, probeFile)
	f, err := fsys.Open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	switch {
	case err == nil:
		_ = f.Close()
		_ = fsys.removePlainly(name) // otherwise the next probe removes it
	case errors.Is(err, fs.ErrExist):
		err = fsys.removePlainly(name)
	}
	return err == nil || errors.Is(err, fs.ErrNotExist) || OutOfSpace(err) || OutOfDescriptors(err)
}
