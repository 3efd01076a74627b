package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
)

// ErrLocked means that a file lock is already held, either by another process or by another caller in this process.
var ErrLocked = errors.New("locked by another process")

// filePerm and dirPerm are the permissions of new files and directories, before the process's umask.
const (
	filePerm = 0o664
	dirPerm  = 0o775
)

// OS returns the operating system's file system. It has no state; all calls return equal values.
func OS() FS { return osFS{} }

type osFS struct{ shortage *shortage }

func (osFS) OnDisk() bool { return true }

func (o osFS) Open(name string, flag int) (File, error) {
	var f *os.File
	err := o.shortage.retry(func() (err error) {
		f, err = openFile(name, flag)
		return err
	})
	if err != nil {
		return nil, o.explainNoSpace(err, name)
	}
	return osFile{f}, nil
}

func (o osFS) RemoveAll(name string) error {
	return explainRemoval(o, o.shortage.retry(func() error { return removeAll(name) }), name)
}

func (o osFS) ReadDir(name string) (entries []fs.DirEntry, err error) {
	err = o.shortage.retry(func() (err error) {
		entries, err = os.ReadDir(systemPath(name))
		return err
	})
	return entries, err
}

func (o osFS) Remove(name string) error            { return explainRemoval(o, remove(name), name) }
func (o osFS) Rename(from, to string) error        { return explainRefusal(o, rename(from, to), from, to) }
func (osFS) removePlainly(name string) error       { return remove(name) }
func (osFS) Stat(name string) (fs.FileInfo, error) { return os.Stat(systemPath(name)) }

// MkdirAll first tries to create only the last path element, because the parents usually exist.
func (o osFS) MkdirAll(name string) error {
	name = systemPath(name)
	if os.Mkdir(name, dirPerm) == nil {
		return nil
	}
	return o.explainNoSpace(os.MkdirAll(name, dirPerm), name)
}

func (o osFS) SyncDir(name string) error { return ignoreUnsupportedDirSync(o.trySyncDir(name)) }

func (o osFS) trySyncDir(name string) error {
	if err := o.shortage.retry(func() error { return syncDir(name) }); err != nil {
		return syncFailed(name, err)
	}
	return nil
}

func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(systemPath(name), os.O_RDWR|os.O_CREATE, filePerm)
	if err != nil {
		return nil, err
	}
	if err := lockFile(f); err != nil {
		_ = f.Close()
		return nil, &fs.PathError{Op: "lock", Path: name, Err: err}
	}
	return f, nil
}

func (osFS) Usage(name string) (total, free int64) { return usage(name) }

// osFile is an *os.File with its own Sync, Size and Chunks.
type osFile struct{ f *os.File }

func (f osFile) ReadAt(p []byte, off int64) (int, error)  { return f.f.ReadAt(p, off) }
func (f osFile) WriteAt(p []byte, off int64) (int, error) { return f.f.WriteAt(p, off) }
func (f osFile) Close() error                             { return f.f.Close() }
func (f osFile) Truncate(size int64) error                { return f.f.Truncate(size) }
func (f osFile) Name() string                             { return f.f.Name() }

// Sync flushes the file's data and size, like fdatasync. It skips metadata that isn't needed to read the data back,
// such as the modification time.
func (f osFile) Sync() error {
	if err := syncData(f.f); err != nil {
		return syncFailed(f.f.Name(), err)
	}
	return nil
}

func (f osFile) Size() (int64, error) {
	info, err := f.f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f osFile) Chunks(dst []Chunk, off, n int64) ([]Chunk, error) {
	if off < 0 || n < 0 {
		return dst, &fs.PathError{Op: "chunks", Path: f.f.Name(), Err: fs.ErrInvalid}
	}
	if n == 0 {
		return dst, nil
	}
	return append(dst, Chunk{File: OpenChunkFile{f.f}, Off: off, N: n}), nil
}
