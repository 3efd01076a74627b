// Package vfs is the small file-system interface that storage uses. OS is the operating system's file system. Mem is an
// in-memory file system; for tests, it can also simulate power losses, partial writes and I/O errors. Overlay reads
// from another file system, but keeps all changes in memory. Paths are slash-separated (see Path), and absolute or
// relative to the process's working directory.
//
// Every write names its file position. There is no append mode, so callers must serialize their own appends. Any number
// of goroutines may read a File while one goroutine writes to it, provided that the writes lie beyond the part being
// read.
package vfs

import (
	"io"
	"io/fs"
)

// FS is a file system. All methods are safe for concurrent use. Errors satisfy errors.Is with
// fs.ErrNotExist and fs.ErrExist where these apply.
type FS interface {
	// Open opens name; flag is a combination of os.O_RDONLY, os.O_RDWR, os.O_CREATE, os.O_EXCL and os.O_TRUNC.
	Open(name string, flag int) (File, error)
	Remove(name string) error
	RemoveAll(name string) error
	// Rename renames a file, replacing any existing target, or renames a directory to an unused name. On Windows, open
	// files can make it fail: see InUse.
	Rename(from, to string) error
	MkdirAll(name string) error
	// ReadDir lists a directory in lexical order.
	ReadDir(name string) ([]fs.DirEntry, error)
	Stat(name string) (fs.FileInfo, error)
	// SyncDir makes creations, renames and removals in the directory durable. Some file systems can't do that: see
	// SyncsDir.
	SyncDir(name string) error
	// Lock takes an exclusive lock on the file name, and creates the file if necessary. The lock is released when the
	// process exits, at the latest. ErrLocked means that another owner holds it.
	Lock(name string) (io.Closer, error)
	// Usage returns the size and the free space, in bytes, of the file system that contains name; -1 if unknown.
	Usage(name string) (total, free int64)
}

// Readable is the part of a File that a reader needs.
type Readable interface {
	io.ReaderAt
	Name() string
}

// File is an open file.
type File interface {
	Readable
	io.WriterAt
	io.Closer
	Truncate(size int64) error
	// Sync makes everything that was written to the file durable.
	Sync() error
	Size() (int64, error)
	// Chunks appends to dst references to the n bytes that start at off, without copying the bytes. Each chunk refers
	// either to a range of a file or to memory. The range must lie within the file. The chunks stay valid until the file
	// is closed.
	Chunks(dst []Chunk, off, n int64) ([]Chunk, error)
}

// OnDisk reports whether syncs have to wait for a disk, in which case it is worth doing other work concurrently.
func OnDisk(fsys FS) bool {
	d, ok := fsys.(interface{ OnDisk() bool })
	return ok && d.OnDisk()
}
