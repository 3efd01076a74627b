package vfs

import (
	"errors"
	"io/fs"
	"slices"
	"syscall"
)

// Unreadable reports whether the disk couldn't deliver some bytes of an open file, as at a bad sector. The file's other
// bytes may be readable.
func Unreadable(err error) bool {
	if err == nil {
		return false
	}
	var op *fs.PathError
	if !errors.As(err, &op) || op.Op != "read" {
		return false
	}
	return slices.ContainsFunc(unreadableCodes[:], func(code syscall.Errno) bool { return errors.Is(op.Err, code) })
}

// ChunkOwner has handed out a Chunk without reading its bytes.
type ChunkOwner interface {
	// ChunkUnreadable reports that the disk couldn't deliver them. It must not block.
	ChunkUnreadable()
}

// ReadAt reads from the chunk's file, and reports unreadable bytes to its owner. off is a position in the file.
func (c Chunk) ReadAt(p []byte, off int64) (int, error) {
	n, err := c.File.ReadAt(p, off)
	if Unreadable(err) {
		c.ReportUnreadable()
	}
	return n, err
}

// ReportUnreadable notifies the chunk's owner, if it has one.
func (c Chunk) ReportUnreadable() {
	if c.Owner != nil {
		c.Owner.ChunkUnreadable()
	}
}
