package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"runtime"
)

// MakePrivate clears the permission bits for group and others on a directory and its files. The group bits are kept if
// the group has write access, because such access is granted deliberately, for example by Kubernetes for a volume's
// fsGroup. MakePrivate returns a version of fsys that also creates new files as private; that file system is usable
// even if MakePrivate also returns an error. MakePrivate does nothing on an in-memory file system, or on Windows, where
// permissions are inherited from the parent directory.
func MakePrivate(fsys FS, dir string) (FS, error) {
	system, isOS := fsys.(interface{ private() FS })
	if !isOS || runtime.GOOS == "windows" {
		return fsys, nil
	}
	files, err := os.ReadDir(dir)
	err = errors.Join(err, restrict(dir))
	for _, f := range files {
		_ = restrict(path.Join(dir, f.Name())) // on failure, the directory's permissions still protect the file
	}
	return system.private(), err
}

func (o osFS) private() FS { return privateFS{o} }

// privateFS creates private files.
type privateFS struct{ osFS }

func (p privateFS) Open(name string, flag int) (File, error) {
	f, err := p.osFS.Open(name, flag)
	if err == nil && flag&os.O_CREATE != 0 {
		_ = restrict(name) // an error is ignored, because the directory's permissions still protect the file
	}
	return f, err
}

// WithPrivateDirs returns a version of fsys whose MkdirAll gives a new directory the permissions of MakePrivate. It
// leaves existing directories alone, and the parents that it has to create.
func WithPrivateDirs(fsys FS) FS {
	if system, isOS := fsys.(osFS); isOS && runtime.GOOS != "windows" {
		return privateDirsFS{system}
	}
	return fsys
}

type privateDirsFS struct{ osFS }

func (p privateDirsFS) MkdirAll(name string) error {
	_, missing := p.Stat(name)
	if err := p.osFS.MkdirAll(name); err != nil || missing == nil {
		return err
	}
	_ = restrict(name) // for the directory's creator, this fails only on a file system without permissions
	return nil
}

func restrict(name string) error {
	const others, group, groupWrites = 0o007, 0o070, 0o020
	info, err := os.Stat(name)
	if err != nil {
		return err
	}
	taken := fs.FileMode(others)
	if info.Mode()&groupWrites == 0 {
		taken |= group
	}
	if info.Mode()&taken == 0 {
		return nil
	}
	return os.Chmod(name, info.Mode()&^taken)
}
